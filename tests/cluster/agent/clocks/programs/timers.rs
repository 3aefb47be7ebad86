//! Waits in every usual way: first for an hour, then for 50 ms. Prints "NAME SECONDS-ASKED SECONDS-WAITED" for each.
use std::sync::{mpsc, Condvar, Mutex};
use std::thread;
use std::time::{Duration, Instant};

fn by_channel(length: Duration) {
    let (_sender, receiver) = mpsc::channel::<()>();
    receiver.recv_timeout(length).unwrap_err();
}

fn by_condition(length: Duration) {
    let mutex = Mutex::new(());
    drop(Condvar::new().wait_timeout_while(mutex.lock().unwrap(), length, |_| true));
}

fn main() {
    let ways: [(&str, fn(Duration)); 4] =
        [("sleep", thread::sleep), ("park", thread::park_timeout), ("channel", by_channel), ("condition", by_condition)];
    println!("ways {}", ways.len());
    for (name, wait) in ways {
        thread::spawn(move || {
            for seconds in [3600.0, 0.05] {
                let began = Instant::now();
                wait(Duration::from_secs_f64(seconds));
                println!("{} {} {}", name, seconds, began.elapsed().as_secs_f64());
            }
        });
    }
    loop {
        thread::park();
    }
}

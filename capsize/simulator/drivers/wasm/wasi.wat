;; The world of one node: a clock that stands still during an event, repeatable randomness, and an idle wait that ends
;; the event. The host compiles this text once, after it has added the other calls and the table of functions.
(module
  (import "node" "memory" (memory 1))
  (import "door" "table" (table 1 funcref))
  (import "host" "call" (func $host (param i32 i64 i64 i64 i64 i64 i64 i64 i64 i64) (result i32))) ;; file_calls.py
  (import "host" "exit" (func $host_exit (param i32)))

  (global $now (mut i64) (i64.const 0))    ;; ns
  (global $wake (mut i64) (i64.const 0))   ;; when the next timer fires
  (global $idle (mut i32) (i32.const 0))   ;; whether all goroutines sleep
  (global $random (mut i64) (i64.const 0))
  (global $calendar (mut i64) (i64.const 0))
  (global $ahead (mut i64) (i64.const 0))  ;; ns that packages slept while they started; the clock keeps this lead

  (func (export "begin") (param $us i64) (param $seed i64)
    (call $at (local.get $us))
    ;; Nodes differ by less than 1 µs. Otherwise all that seed their random numbers from the clock would draw the same.
    (global.set $calendar (i64.add (i64.const 1800000000000000000) (i64.rem_u (local.get $seed) (i64.const 1000))))
    (global.set $random (local.get $seed)))

  ;; The packages have started; the next event has the time `us`.
  (func (export "started") (param $us i64) (local $slept_until i64)
    (local.set $slept_until (global.get $now))
    (call $at (local.get $us))
    (global.set $ahead (i64.sub (local.get $slept_until) (global.get $now)))
    (global.set $now (local.get $slept_until)))

  ;; The time of the event. It starts one second after 0, which Go's runtime takes for "no time".
  (func $at (param $us i64)
    (global.set $now (i64.add (global.get $ahead)
      (i64.mul (i64.add (local.get $us) (i64.const 1000000)) (i64.const 1000)))))

  (func $clock_time_get (param $clock i32) (param $precision i64) (param $to i32) (result i32)
    (i64.store (local.get $to) (i64.add (global.get $now)
      (select (global.get $calendar) (i64.const 0) (i32.eqz (local.get $clock))))) ;; the calendar: 2027
    (i32.const 0))

  ;; splitmix64
  (func $next (result i64) (local $z i64)
    (global.set $random (i64.add (global.get $random) (i64.const 0x9e3779b97f4a7c15)))
    (local.set $z (global.get $random))
    (local.set $z (i64.mul (i64.xor (local.get $z) (i64.shr_u (local.get $z) (i64.const 30))) (i64.const 0xbf58476d1ce4e5b9)))
    (local.set $z (i64.mul (i64.xor (local.get $z) (i64.shr_u (local.get $z) (i64.const 27))) (i64.const 0x94d049bb133111eb)))
    (i64.xor (local.get $z) (i64.shr_u (local.get $z) (i64.const 31))))

  (func $random_get (param $to i32) (param $size i32) (result i32) (local $end i32)
    (local.set $end (i32.add (local.get $to) (local.get $size)))
    (block $done
      (loop $more
        (br_if $done (i32.ge_u (local.get $to) (local.get $end)))
        (i32.store8 (local.get $to) (i32.wrap_i64 (call $next)))
        (local.set $to (i32.add (local.get $to) (i32.const 1)))
        (br $more)))
    (i32.const 0))

  ;; Go's scheduler calls this with timeout 0 to look, and with the time until its next timer, or none, if all
  ;; goroutines sleep. Then stdin becomes readable. If nobody reads it, as while packages start, time passes.
  (func $poll_oneoff (param $in i32) (param $out i32) (param $count i32) (param $ready i32) (result i32)
    (local $end i32) (local $timeout i64) (local $clock i32) (local $reader i32)
    (local.set $timeout (i64.const -1))
    (local.set $end (i32.add (local.get $in) (i32.mul (local.get $count) (i32.const 48))))
    (loop $more
      (if (i32.eqz (i32.load8_u offset=8 (local.get $in)))
        (then
          (local.set $clock (local.get $in))
          (local.set $timeout (i64.load offset=24 (local.get $in))))
        (else
          (if (i32.and (i32.eq (i32.load8_u offset=8 (local.get $in)) (i32.const 1))
                       (i32.eqz (i32.load offset=16 (local.get $in))))
            (then (local.set $reader (local.get $in))))))
      (local.set $in (i32.add (local.get $in) (i32.const 48)))
      (br_if $more (i32.lt_u (local.get $in) (local.get $end))))
    (i32.store (local.get $ready) (i32.const 1))
    (i32.store offset=8 (local.get $out) (i32.const 0))
    (i64.store offset=16 (local.get $out) (i64.const 8))
    (i64.store offset=24 (local.get $out) (i64.const 0))
    (if (i32.and (i64.ne (local.get $timeout) (i64.const 0)) (i32.ne (local.get $reader) (i32.const 0)))
      (then
        (global.set $idle (i32.const 1))
        (global.set $wake (select (i64.const 0x4000000000000000) (i64.add (global.get $now) (local.get $timeout))
          (i64.lt_s (local.get $timeout) (i64.const 0))))
        (i32.store8 offset=10 (local.get $out) (i32.const 1))
        (i64.store (local.get $out) (i64.load (local.get $reader))))
      (else
        (if (i32.eqz (local.get $clock)) (then (call $proc_exit (i32.const 3)))) ;; all sleep for ever
        (global.set $now (i64.add (global.get $now) (local.get $timeout)))
        (i64.store (local.get $out) (i64.load (local.get $clock)))))
    (i32.const 0))

  ;; A read of stdin returns the time of the next timer in µs, once all goroutines sleep.
  (func $fd_read (param $fd i32) (param $parts i32) (param $count i32) (param $size i32) (result i32)
    (if (local.get $fd)
      (then (return (call $host (i32.const 0) (i64.extend_i32_u (local.get $fd)) (i64.extend_i32_u (local.get $parts))
        (i64.extend_i32_u (local.get $count)) (i64.extend_i32_u (local.get $size))
        (i64.const 0) (i64.const 0) (i64.const 0) (i64.const 0) (i64.const 0)))))
    (if (i32.eqz (global.get $idle)) (then (return (i32.const 6)))) ;; EAGAIN
    (global.set $idle (i32.const 0))
    (i64.store (i32.load (local.get $parts))
      (i64.sub
        (i64.div_s (i64.add (i64.sub (global.get $wake) (global.get $ahead)) (i64.const 999)) (i64.const 1000))
        (i64.const 1000000)))
    (i32.store (local.get $size) (i32.const 8))
    (i32.const 0))

  ;; stdin is a terminal that does not block. All others count as plain files, so Go never waits for them.
  (func $fd_fdstat_get (param $fd i32) (param $to i32) (result i32)
    (i64.store (local.get $to) (select (i64.const 4) (i64.const 0x40002) (local.get $fd)))
    (i64.store offset=8 (local.get $to) (i64.const -1))
    (i64.store offset=16 (local.get $to) (i64.const -1))
    (i32.const 0))
  (func $fd_fdstat_set_flags (param i32 i32) (result i32) (i32.const 0))

  ;; Descriptor 3 is the folder "/".
  (func $fd_prestat_get (param $fd i32) (param $to i32) (result i32)
    (if (i32.ne (local.get $fd) (i32.const 3)) (then (return (i32.const 8)))) ;; EBADF
    (i64.store (local.get $to) (i64.const 0x100000000))
    (i32.const 0))
  (func $fd_prestat_dir_name (param i32) (param $to i32) (param i32) (result i32)
    (i32.store8 (local.get $to) (i32.const 0x2f))
    (i32.const 0))

  (func $args_sizes_get (param $count i32) (param $size i32) (result i32)
    (i32.store (local.get $count) (i32.const 1))
    (i32.store (local.get $size) (i32.const 5))
    (i32.const 0))
  (func $args_get (param $at i32) (param $to i32) (result i32)
    (i32.store (local.get $at) (local.get $to))
    (i64.store32 (local.get $to) (i64.const 0x65646f6e)) ;; "node"
    (i32.store8 offset=4 (local.get $to) (i32.const 0))
    (i32.const 0))
  (func $environ_sizes_get (param $count i32) (param $size i32) (result i32)
    (i32.store (local.get $count) (i32.const 0))
    (i32.store (local.get $size) (i32.const 0))
    (i32.const 0))
  (func $environ_get (param i32 i32) (result i32) (i32.const 0))
  (func $sched_yield (result i32) (i32.const 0))
  (func $proc_exit (param $code i32) (call $host_exit (local.get $code)) unreachable)

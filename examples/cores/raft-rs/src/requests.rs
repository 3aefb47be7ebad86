//! Hands the requests of clients to the library.

use crate::Node;
use crate::map::Command;
use crate::protocol::Out;
use raft::ReadState;
use raft::eraftpb::Entry;

/// A read that the library may have answered from its lease.
///
/// That is unsafe by design if clocks or messages are late. So with `lease_reads=confirmed`, the client gets the value
/// only if a later entry commits in the same term: then the lease was valid, and a stale value is the library's bug.
pub struct Lease {
    term: u64,
    value: String,
}

impl Node {
    pub fn start(&mut self, command: Command, out: &mut Out) {
        let id = command.id.as_str();
        match command.f.as_str() {
            "read" => {
                if self.settings["lease_reads"] == "confirmed" {
                    self.leases.insert(id.into(), Lease { term: self.raw.raft.term, value: String::new() });
                }
                self.clients.read(id, &command.key);
                self.read_index(id);
            }
            "transfer" => {
                self.raw.transfer_leader(command.value.parse().unwrap());
                out.reply(id, "ok", "null");
            }
            "snapshot" => {
                self.raw.mut_store().compact(0, out);
                out.reply(id, "ok", "null");
            }
            "members" => match self.change(id, &command.value) {
                Ok(()) => self.clients.wait(id),
                Err(_) => out.reply(id, "fail", "null"),
            },
            _ => self.propose(&command, out),
        }
    }

    /// The context of a read names the node that asks for it.
    pub fn read_index(&mut self, id: &str) {
        self.raw.read_index(format!("{} {id}", self.config.id).into());
    }

    pub fn confirm_read(&mut self, state: &ReadState) {
        let (asker, id) = str::from_utf8(&state.request_ctx).unwrap().split_once(' ').unwrap();
        if asker != self.config.id.to_string() {
            self.report("own-reads", format!("It got the answer to a read that n{asker} had asked for."));
        }
        self.clients.confirm(id.as_bytes(), state.index);
    }

    fn propose(&mut self, command: &Command, out: &mut Out) {
        if self.raw.propose(vec![], serde_json::to_vec(command).unwrap()).is_ok() {
            self.clients.wait(&command.id);
        } else {
            out.reply(&command.id, "fail", "null");
            self.check_refusal(out);
        }
    }

    pub fn answer_reads(&mut self, out: &mut Out) {
        let store = self.raw.store();
        for (id, value) in self.clients.take_reads(&store.map, store.applied) {
            if let Some(lease) = self.leases.get_mut(&id) {
                lease.value = value;
                self.propose(&Command { id, f: "confirm".into(), key: String::new(), value: String::new() }, out);
            } else {
                out.reply(&id, "ok", &value);
            }
        }
    }

    /// Applies the command of an entry, and answers its client.
    pub fn execute(&mut self, entry: &Entry, out: &mut Out) {
        let command: Command = serde_json::from_slice(&entry.data).unwrap();
        let result = self.raw.mut_store().map.apply(&command);
        match self.leases.remove(&command.id) {
            None => self.clients.reply(&command.id, "ok", &result, out),
            Some(lease) if lease.term == entry.term => self.clients.reply(&command.id, "ok", &lease.value, out),
            Some(_) => self.clients.reply(&command.id, "fail", r#""the leader changed""#, out),
        }
    }
}

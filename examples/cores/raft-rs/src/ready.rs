//! The loop that the library's documentation asks for: send, save, apply.

use crate::Node;
use crate::protocol::Out;
use raft::Ready;
use raft::eraftpb::{Entry, EntryType, Message};

/// What waits until the write of a `Ready` is durable.
pub struct Unsynced {
    pub ready: u64,
    snapshot_index: u64,
    messages: Vec<Message>,
}

impl Node {
    pub fn handle_readies(&mut self, out: &mut Out) {
        loop {
            self.persist_due(out);
            self.apply_due(out);
            self.report_due(out);
            if !self.raw.has_ready() {
                return;
            }
            self.polls.push((), &self.rare);
            if self.polls.take_due(&self.rare).is_empty() {
                return;
            }
            let ready = self.raw.ready();
            self.handle(ready, out);
        }
    }

    fn handle(&mut self, mut ready: Ready, out: &mut Out) {
        self.check_ready(&ready);
        for state in ready.take_read_states() {
            self.confirm_read(&state);
        }
        // A leader's messages need not wait for its own disk, but for the bug of a single voter in README.md.
        let sync_first = self.settings["sync_new_term"] == true && ready.ss().is_some() && self.leads();
        if !sync_first {
            self.send(ready.take_messages(), out);
        }
        let entries = ready.take_entries();
        let batch = self.raw.mut_store().save(ready.snapshot(), &entries, ready.hs());
        let snapshot_index = ready.snapshot().get_metadata().index;
        if snapshot_index > 0 {
            out.restored(snapshot_index, ready.snapshot().get_metadata().term);
            self.report_members(out);
            self.clients.answer_restored(&self.raw.store().map, out);
        }
        if let Some(last) = entries.last() {
            out.logged(last.index, last.term);
        }
        if !batch.is_empty() {
            out.write(&batch);
        }
        if sync_first {
            out.sync();
            self.send(ready.take_messages(), out);
        }
        self.commit(ready.take_committed_entries());
        let write = Unsynced { ready: ready.number(), snapshot_index, messages: ready.take_persisted_messages() };
        if self.settings["async_writes"] != true {
            return self.advance_blocking(ready, write, out);
        }
        self.raw.advance_append_async(ready);
        if snapshot_index > 0 && self.settings["async_snapshots"] != true {
            out.sync();
            self.persist(write, out);
        } else if batch.is_empty() && self.unsynced.is_empty() {
            self.durable.push(write, &self.rare);
        } else {
            out.sync_later(write.ready);
            self.unsynced.push(write);
        }
    }

    fn advance_blocking(&mut self, ready: Ready, write: Unsynced, out: &mut Out) {
        if ready.must_sync() {
            out.sync();
        }
        self.send(write.messages, out);
        // `advance` also says that everything which was handed out is applied.
        let mut light =
            if self.committed.jobs.is_empty() { self.raw.advance(ready) } else { self.raw.advance_append(ready) };
        self.check_light_ready(&light);
        self.send(light.take_messages(), out);
        self.commit(light.take_committed_entries());
    }

    fn persist_due(&mut self, out: &mut Out) {
        let writes = self.durable.take_due(&self.rare);
        if let Some(last) = writes.last().filter(|_| self.rare.is_on("append-lags")) {
            self.raw.on_persist_ready(last.ready); // one call may stand for several writes
        }
        for write in writes {
            self.persist(write, out);
        }
    }

    fn persist(&mut self, write: Unsynced, out: &mut Out) {
        self.raw.on_persist_ready(write.ready);
        self.send(write.messages, out);
        if write.snapshot_index > 0 {
            self.raw.advance_apply_to(write.snapshot_index);
        }
    }

    /// Returns whether a snapshot is not durable yet. The library panics if it stands for election meanwhile.
    pub fn installs_snapshot(&self) -> bool {
        self.raw.store().applied > self.raw.raft.raft_log.applied()
    }

    fn commit(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            self.committed.push(entry, &self.rare);
        }
    }

    pub fn apply_due(&mut self, out: &mut Out) {
        let entries = self.committed.take_due(&self.rare);
        for entry in &entries {
            self.check_order(entry, out);
            self.check_change_limits(entry);
            out.applied(entry.index, entry.term, &entry.data);
            if entry.entry_type != EntryType::EntryNormal {
                self.apply_change(entry, out);
            } else if !entry.data.is_empty() {
                self.execute(entry, out); // a new leader begins with an empty entry
            }
            // Only now: the library may ask for a snapshot within a change of members.
            self.raw.mut_store().applied = entry.index;
        }
        if let Some(last) = entries.last() {
            self.raw.advance_apply_to(last.index);
        }
    }
}

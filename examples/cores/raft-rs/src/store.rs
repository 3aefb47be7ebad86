//! What a node keeps on its disk: a snapshot, the entries behind it, and Raft's term, vote and commit index.

use crate::map::Map;
use crate::protocol::{Boot, Out};
use crate::rare::Rare;
use protobuf::Message as _;
use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{Error, GetEntriesContext, RaftState, Result, Storage, StorageError};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

/// Keys of the disk with their new data. A batch is atomic: a log that is replaced in part would be none.
pub type Batch = BTreeMap<String, Option<Vec<u8>>>;

#[derive(Default)]
pub struct Store {
    pub map: Map,
    pub applied: u64,
    pub conf: ConfState,
    pub rare: Rc<Rare>,
    pub fetching: RefCell<Vec<GetEntriesContext>>, // calls that got `LogTemporarilyUnavailable`
    pub hard: HardState,
    stored: Snapshot,    // the one on the disk
    hidden: Cell<u64>,   // the rare answer "compacted" hides the entries up to this index
    begin: (u64, u64),   // index and term of the last entry that only the snapshot has
    entries: Vec<Entry>, // what follows
}

impl Store {
    /// Restores what survived a crash. The first members all begin with the snapshot that names them.
    pub fn load(boot: &Boot) -> (Store, Batch) {
        let mut store = Store { rare: Rc::new(Rare::new(boot.seed)), ..Default::default() };
        for (key, data) in boot.disk() {
            match key {
                "hard" => store.hard.merge_from_bytes(&data).unwrap(),
                "snapshot" => store.restore(&Snapshot::parse_from_bytes(&data).unwrap()),
                _ => store.entries.push(Entry::parse_from_bytes(&data).unwrap()),
            }
        }
        store.entries.sort_by_key(|entry| entry.index);
        if boot.disk().next().is_some() || boot.members.is_empty() {
            return (store, Batch::new());
        }
        (store.applied, store.begin, store.conf.voters) = (1, (1, 1), boot.members.clone());
        let first = store.take_snapshot();
        let batch = store.save(&first, &[], Some(&HardState { term: 1, commit: 1, ..Default::default() }));
        (store, batch)
    }

    fn restore(&mut self, snapshot: &Snapshot) {
        let metadata = snapshot.get_metadata();
        self.map = serde_json::from_slice(&snapshot.data).unwrap();
        (self.applied, self.conf) = (metadata.index, metadata.get_conf_state().clone());
        self.begin = (metadata.index, metadata.term);
        self.stored = snapshot.clone();
    }

    /// Takes over what the library wants to keep.
    pub fn save(&mut self, snapshot: &Snapshot, entries: &[Entry], hard: Option<&HardState>) -> Batch {
        let mut batch = Batch::new();
        if !snapshot.is_empty() {
            batch.extend(self.entries.drain(..).map(|entry| (entry.index.to_string(), None)));
            self.restore(snapshot);
            batch.insert("snapshot".into(), Some(snapshot.write_to_bytes().unwrap()));
        }
        if let Some(first) = entries.first() {
            let replaced = self.entries.drain((first.index - self.begin.0 - 1) as usize..);
            batch.extend(replaced.map(|entry| (entry.index.to_string(), None)));
            self.entries.extend_from_slice(entries);
            batch.extend(entries.iter().map(|e| (e.index.to_string(), Some(e.write_to_bytes().unwrap()))));
        }
        if let Some(hard) = hard {
            self.hard = hard.clone();
            batch.insert("hard".into(), Some(hard.write_to_bytes().unwrap()));
        }
        batch
    }

    /// Replaces applied entries by a snapshot. If a crash undoes that, the entries are still there.
    /// The library does not start with a commit index before the snapshot, and does not report each one to be stored.
    /// The last `keep` entries stay in memory, for slow followers.
    pub fn compact(&mut self, keep: u64, out: &mut Out) {
        if self.applied == self.begin.0 {
            return;
        }
        self.stored = self.take_snapshot();
        let mut batch: Batch = (self.begin.0 + 1..=self.applied).map(|index| (index.to_string(), None)).collect();
        let covered = (self.applied - self.begin.0).saturating_sub(keep);
        if let Some(last) = self.entries.drain(..covered as usize).next_back() {
            self.begin = (last.index, last.term);
        }
        batch.insert("snapshot".into(), Some(self.stored.write_to_bytes().unwrap()));
        self.hard.commit = self.hard.commit.max(self.applied);
        batch.insert("hard".into(), Some(self.hard.write_to_bytes().unwrap()));
        out.write(&batch);
    }

    pub fn applied_since_snapshot(&self) -> u64 {
        self.applied - self.stored.get_metadata().index
    }

    fn take_snapshot(&self) -> Snapshot {
        let mut snapshot = Snapshot { data: serde_json::to_vec(&self.map).unwrap().into(), ..Default::default() };
        let metadata = snapshot.mut_metadata();
        (metadata.index, metadata.term) = (self.applied, self.term(self.applied).unwrap());
        metadata.set_conf_state(self.conf.clone());
        snapshot
    }

    /// Fails if the entry behind `index` is compacted.
    fn check_compacted(&self, index: u64) -> Result<()> {
        if index < self.applied && self.rare.gives("compacted") {
            self.hidden.set(self.applied);
        }
        if index + 1 < self.first_index()? { Err(Error::Store(StorageError::Compacted)) } else { Ok(()) }
    }
}

impl Storage for Store {
    fn initial_state(&self) -> Result<RaftState> {
        Ok(RaftState::new(self.hard.clone(), self.conf.clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> Result<Vec<Entry>> {
        self.check_compacted(low - 1)?;
        if context.can_async() && self.rare.gives("log-unavailable") {
            self.fetching.borrow_mut().push(context);
            return Err(Error::Store(StorageError::LogTemporarilyUnavailable));
        }
        let mut entries = self.entries[(low - self.begin.0 - 1) as usize..(high - self.begin.0 - 1) as usize].to_vec();
        raft::util::limit_size(&mut entries, max.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> Result<u64> {
        self.check_compacted(index)?;
        match index - self.begin.0 {
            0 => Ok(self.begin.1),
            place => {
                self.entries.get(place as usize - 1).map(|e| e.term).ok_or(Error::Store(StorageError::Unavailable))
            }
        }
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.begin.0.max(self.hidden.get()) + 1)
    }

    fn last_index(&self) -> Result<u64> {
        Ok(self.begin.0 + self.entries.len() as u64)
    }

    /// Usually returns the present state: an older snapshot may not know a member that is to receive it.
    fn snapshot(&self, least: u64, _: u64) -> Result<Snapshot> {
        if self.applied < least || self.rare.gives("snapshot-unavailable") {
            return Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable));
        }
        if self.stored.get_metadata().index >= least.max(self.hidden.get()) && self.rare.gives("snapshot-old") {
            return Ok(self.stored.clone());
        }
        Ok(self.take_snapshot())
    }
}

//! Compares what the library shows an application with what the driver has given it.

use crate::Node;
use raft::{ProgressState, Storage};

impl Node {
    pub fn inspect(&mut self) {
        let (raft, config, store) = (&self.raw.raft, &self.config, self.raw.store());
        let log = &raft.raft_log;
        let timeouts = config.min_election_tick()..config.max_election_tick();
        let windows = || raft.prs().iter().map(|(_, progress)| (progress.state, &progress.ins));
        let slots: usize = windows().map(|(_, window)| window.buffer_capacity()).sum();
        let (mut shown, mut applied) = (raft.prs().conf().to_conf_state(), store.conf.clone());
        for conf in [&mut shown, &mut applied] {
            for nodes in [&mut conf.voters, &mut conf.learners, &mut conf.voters_outgoing, &mut conf.learners_next] {
                nodes.sort_unstable();
            }
        }
        let stored = log.unstable().snapshot.is_none();
        let next = log.next_entries(None).unwrap_or_default();
        let facts = [
            ("election_timeout", raft.election_timeout() == config.election_tick),
            ("randomized_election_timeout", timeouts.contains(&raft.randomized_election_timeout())),
            ("heartbeat_timeout", raft.heartbeat_timeout() == config.heartbeat_tick),
            ("heartbeat_elapsed", raft.heartbeat_elapsed() < config.heartbeat_tick),
            ("in_lease", !raft.in_lease() || self.leads()),
            ("pending_read_count", raft.pending_read_count() == 0 || self.leads()),
            ("inflight_buffers_size", raft.inflight_buffers_size() == slots * size_of::<u64>()),
            ("Inflights", windows().all(|(_, window)| window.count() == 0 || window.buffer_is_allocated())),
            ("Progress", windows().all(|(state, window)| window.count() == 0 || state == ProgressState::Replicate)),
            ("the configuration", !stored || shown == applied),
            ("committed", log.applied() <= log.committed && log.committed <= log.last_index()),
            ("persisted", log.persisted <= log.store().last_index().unwrap()),
            ("next_entries", next.iter().all(|entry| log.applied() < entry.index && entry.index <= log.committed)),
            (
                "all_entries",
                log.all_entries().windows(2).all(|e| e[0].index + 1 == e[1].index && e[0].term <= e[1].term),
            ),
        ];
        for (name, _) in facts.into_iter().filter(|&(_, holds)| !holds) {
            self.report("consistent-state", format!("What it shows as {name} does not fit its other state."));
        }
    }
}

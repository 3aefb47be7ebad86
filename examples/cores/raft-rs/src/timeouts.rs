//! The library draws its election timeouts from a generator that cannot be seeded, so the driver replaces each draw.

use std::ops::Range;

/// Returns the election timeout of the node with this seed in a term, by SplitMix64.
///
/// A weaker hash keeps the timeouts of two nodes in step. Then one with an old log can disturb the other for many terms.
pub fn election_timeout(seed: u64, term: u64, ticks: Range<usize>) -> usize {
    let mut mixed = seed.wrapping_add(term.wrapping_mul(0x9E37_79B9_7F4A_7C15));
    mixed = (mixed ^ mixed >> 30).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94D0_49BB_1331_11EB);
    ticks.start + (mixed >> 40) as usize % ticks.len()
}

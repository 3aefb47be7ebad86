"""The network repeats old messages."""

from capsize.simulator.network import Network


def network() -> Network:
    made = Network(1, (1.0, 1.0), echoes=1.0, record=True)
    for number, kind in enumerate(("Read", "Beat", "Append")):
        made.remember(2, 1, kind, kind, 10_000 * number, (1_000,))
    made.remember(3, 1, "Vote", "lost", 30_000, ())
    return made


def test_a_replaced_leader_receives_its_last_messages_again_in_their_order() -> None:
    copies = network().echo_replaced(1, 50_000)
    assert [data for _, data, _ in copies] == ["Read", "Beat", "Append"]
    first, second, third = (delay for *_, delay in copies)
    assert second - first == third - second == 10_000


def test_copies_arrive_although_the_leader_is_cut_off_by_now() -> None:
    cut = network()
    cut.cut(0, {1: frozenset({2, 3})})
    assert cut.echo_replaced(1, 50_000)


def test_copies_are_recorded_as_disturbances_of_the_old_messages() -> None:
    repeated = network()
    ((_, _, delay), *_) = repeated.echo_replaced(1, 50_000)
    assert repeated.recorded is not None
    assert repeated.recorded[0] == (2, 1, "Read", 0, (1_000, 50_000 + delay))


def test_a_healed_network_repeats_no_old_messages() -> None:
    healed = network()
    assert healed.echo(1, 40_000)
    healed.heal_all()
    assert not healed.echo(1, 50_000)
    assert not healed.echo_replaced(1, 50_000)

"""When a fault was active."""

from mentions import mentions

from capsize.history.cluster.active_faults import ActiveFault, faults_between, moment


def test_a_fault_is_active_at_both_of_its_ends_or_for_ever():
    for end_ns, times in ((3, [2, 3]), (None, [2, 3, 4])):
        assert [at for at in range(5) if faults_between([ActiveFault("kill", (), 2, end_ns)], at, at)] == times


def test_a_fault_without_an_end_or_a_probe_says_so():
    assert mentions(str(ActiveFault("kill", (), 0, None, proven=False)), "the end", "as recorded")
    assert not mentions(str(ActiveFault("kill", (), 0, 1)), "as recorded")


def test_a_moment_is_before_the_load_unless_it_rounds_to_zero():
    assert [mentions(moment(time_ns), "before") for time_ns in (-500_000, -499_999, 10**9)] == [True, False, False]

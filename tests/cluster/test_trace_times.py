from capsize.cluster.trace_times import remove_skips


def test_each_time_of_a_trace_loses_the_skips_before_it(tmp_path):
    trace = tmp_path / "trace.jsonl"
    trace.write_text('{"mono":90,"wall":7}\n{"mono": 1110}\n{"mono":1190}\n{"mono":1260}\n{"node":"n')
    remove_skips(trace, [(100, 1000), (200, 50)])
    assert trace.read_text() == '{"mono":90,"wall":7}\n{"mono": 110}\n{"mono":190}\n{"mono":210}\n{"node":"n'

"""The agent's probes of links."""

from capsize.cluster.agent.links import probes


def test_a_local_node_receives_probes_only_on_loopback():
    receiver = probes.LinkProbes()
    port = receiver.listen("127.0.0.1")
    assert receiver.udp.getsockname() == ("127.0.0.1", port)
    probes.send_token("127.0.0.1", port, "sent")
    assert (receiver.wait("sent", 5.0), receiver.wait("never sent", 0.0)) == (True, False)


def test_packets_that_nobody_takes_do_not_pile_up(monkeypatch):
    monkeypatch.setattr(probes, "MAX_KEPT", 3)
    receiver = probes.LinkProbes()
    with receiver.udp:
        for number in range(100):
            receiver.add_to_series(b"", ["series", str(number // 10), "1", "1"], 0)
    assert sum(map(len, receiver.series.values())) <= 12

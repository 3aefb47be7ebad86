from types import SimpleNamespace

import pytest

from capsize.cluster.systems.zookeeper import ANY, ZooKeeper


@pytest.mark.parametrize("is_folder", [False, True])
@pytest.mark.parametrize(("release", "host"), [("3.9.6", "n1"), ("3.10.0", "n1"), ("3.8.4", ANY)])
def test_a_release_that_can_listen_on_its_own_name_does(release, host, is_folder, tmp_path):
    for name in (f"zookeeper-{release}.jar", f"zookeeper-jute-{release}.jar", "metrics-core-4.1.12.1.jar"):
        (tmp_path / name).touch()
    system = ZooKeeper(version=str(tmp_path) if is_folder else release)
    node = SimpleNamespace(name="n1", data_dir="data", listen=lambda port: ("127.0.0.1", 1))
    system.nodes = [node]
    assert f"server.1={host}:1:1\n" in system.configuration(node)

from tests.checker.spec.conftest import short_rehearsal  # noqa: F401 (a fixture for all tests here)

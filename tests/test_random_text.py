import random
import string

import pytest

from capsize.random_text import looks_generated

ALPHANUMERIC = string.ascii_letters + string.digits


@pytest.mark.parametrize(
    ("prefix", "alphabet", "length"),
    [
        ("ghp_", ALPHANUMERIC, 36),
        ("", ALPHANUMERIC, 16),
        ("", ALPHANUMERIC + "+/", 40),
        ("", "0123456789abcdef", 16),
        ("AKIA", string.ascii_uppercase + "234567", 16),
        ("", string.ascii_lowercase + string.digits, 20),
    ],
)
def test_the_usual_kinds_of_tokens_are_recognised(prefix, alphabet, length):
    rng = random.Random(1)
    assert sum(looks_generated(prefix + "".join(rng.choices(alphabet, k=length))) for _ in range(500)) >= 480


@pytest.mark.parametrize(
    "text",
    [
        "apply.twice_after_restart",
        "TLS_AES_128_GCM_SHA256",
        "x86_64-unknown-linux-gnu",
        "0.10.0-alpha.37",
        "20270108T160653Z",
        "MaxRPCsInFlight",
        "READ-COMMITTED",
        "1099511627776",
        "rocksdb_v2",
        "jsonrpc_v2",
        "xxhash64crc32c",
        "zstd19lz4hc",
        "aes256gcmsha384",
    ],
)
def test_names_numbers_and_versions_are_not_generated(text):
    assert not looks_generated(text)

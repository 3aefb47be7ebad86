"""The first signal ends a run gently; before there is anything to judge, it ends the run at once."""

import contextlib
import signal
import subprocess
import sys
import threading

import pytest

from capsize.config import RunConfig
from capsize.test.interrupts import EndedEarly, Interrupted, Interruption, innermost, interruptible
from capsize.test.runner import run


def test_a_signal_before_the_load_raises_and_afterwards_only_sets() -> None:
    with interruptible() as interruption:
        with pytest.raises(Interrupted):
            signal.raise_signal(signal.SIGTERM)
        assert interruption.by == "SIGTERM"
    with interruptible() as interruption:
        interruption.gentle = True
        signal.raise_signal(signal.SIGINT)
        assert interruption.wait(60)
        assert interruption.by == "SIGINT"


def test_a_signal_in_the_first_moment_of_a_test_ends_it_early(tmp_path, monkeypatch) -> None:
    install, before = signal.signal, signal.getsignal(signal.SIGINT)

    def install_and_signal(number, handler):
        monkeypatch.setattr(signal, "signal", install)
        install(number, handler)
        signal.raise_signal(number)

    monkeypatch.setattr(signal, "signal", install_and_signal)
    with pytest.raises(EndedEarly, match="SIGINT"):
        run(RunConfig(seed=1), tmp_path)
    assert signal.getsignal(signal.SIGINT) is before


def test_a_signal_during_a_clean_up_ends_nothing_before_it_is_done() -> None:
    done: list[str] = []

    def clean_up(interruption: Interruption) -> None:
        with interruption.postponed():
            signal.raise_signal(signal.SIGTERM)
            done.append("cleaned up")

    with interruptible() as interruption:
        with pytest.raises(Interrupted):
            clean_up(interruption)
        clean_up(interruption)  # the run ends already
    assert len(done) == 2


def test_handlers_are_put_back() -> None:
    before = signal.getsignal(signal.SIGINT)
    with interruptible():
        assert signal.getsignal(signal.SIGINT) is not before
    assert signal.getsignal(signal.SIGINT) is before


def test_outside_the_main_thread_nothing_is_caught() -> None:
    seen: list[object] = []

    def inside() -> None:
        with interruptible():
            seen.append(signal.getsignal(signal.SIGINT))

    before = signal.getsignal(signal.SIGINT)
    thread = threading.Thread(target=inside)
    thread.start()
    thread.join()
    assert seen == [before]


def test_the_third_signal_ends_a_tool_that_does_not_end_by_itself() -> None:
    code = (
        "import time; from capsize.test.interrupts import interruptible\n"
        "with interruptible() as interruption:\n"
        "    interruption.gentle = True; print('ready', flush=True)\n"
        "    while True: time.sleep(60)"
    )
    process = subprocess.Popen([sys.executable, "-c", code], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    assert process.stdout is not None
    assert process.stdout.readline() == "ready\n"
    for _ in range(100):
        process.send_signal(signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(0.2)
            break
    _, errors = process.communicate(timeout=60)
    assert process.returncode == 255
    assert "run `capsize cleanup` to remove what is left" in errors


def test_with_a_run_its_campaign_ends() -> None:
    with interruptible() as campaign:
        campaign.gentle = True
        with interruptible() as run:
            run.gentle = True
            signal.raise_signal(signal.SIGTERM)
        with interruptible() as following:
            assert not following.is_set()
        assert (run.by, campaign.by) == ("SIGTERM", "SIGTERM")


def test_in_another_thread_both_are_ended_from_outside() -> None:
    ended: list[bool] = []

    def work() -> None:
        with interruptible() as campaign, interruptible() as run:
            innermost[threading.get_ident()].end("SIGINT")
            ended.extend((run.is_set(), campaign.is_set()))
        ended.append(threading.get_ident() in innermost)

    thread = threading.Thread(target=work)
    thread.start()
    thread.join(60)
    assert ended == [True, True, False]

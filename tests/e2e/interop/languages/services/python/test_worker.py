import pytest

from worker import Worker


@pytest.fixture
def workers(etcd):
    """Two workers, of which the first one leads."""
    both = Worker(etcd.endpoints), Worker(etcd.endpoints)
    yield both
    for worker in both:
        worker.close()


def test_takes_over_after_a_crash(etcd, workers):
    a, b = workers
    assert a.leads and not b.leads
    etcd.crash(a)
    etcd.advance("7s")
    assert b.leads


def test_keeps_leading_during_a_failover(etcd, workers):
    a, b = workers
    etcd.kill("leader")
    etcd.advance("10s")
    assert a.leads and not b.leads


def test_job_of_a_crashed_worker_is_claimed_again(etcd, workers):
    a, b = workers
    a.submit("report")
    assert a.claim() == "report"
    assert b.claim() is None
    etcd.crash(a)
    etcd.advance("7s")
    assert b.claim() == "report"


def test_keeps_leading_when_another_member_leads(etcd, workers):
    etcd.expect("election")
    etcd.lead("follower")
    etcd.advance("1m")
    assert workers[0].leads


def test_isolated_worker_cannot_finish(etcd, workers):
    a, b = workers
    a.submit("report")
    assert a.claim() == "report"
    etcd.isolate(owner="claims/report")
    etcd.advance(until="key-gone", key="claims/report")  # takes a TTL of real time
    assert b.claim() == "report"
    etcd.heal()
    a.finish("report")
    assert b.jobs == ["report"]


def test_lost_answer_does_not_lose_the_claim(etcd, workers):
    a, _ = workers
    a.submit("report")
    etcd.fail("lost-answer", prefix="claims/")
    assert a.claim() == "report"
    a.finish("report")
    assert a.jobs == []

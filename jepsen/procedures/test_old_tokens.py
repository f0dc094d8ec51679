"""Tests what an upgrade does to the lasting tokens that people have made after a sign-on."""

import time

import pytest
import support.cluster
from support.openid import Provider
from support.processes import run, soon
from support.servers import ok
from support.sign_on import SignOnCluster, Visitor, make_secret, text_of

DAY = 86_400
GAUGE = 'flotilla_token_ends_seconds{token="nightly"}'


@pytest.fixture
def cluster(tmp_path, released, monkeypatch):
    """One node of the last release."""
    answer = Provider.answer

    def answer_without_firewall(provider, request):
        """Serves release 0.5.0, which sends no User-Agent."""
        request.headers["user-agent"] = "any"
        return answer(provider, request)

    run("ip", "link", "set", "lo", "up")
    monkeypatch.setattr(Provider, "answer", answer_without_firewall)
    monkeypatch.setattr(support.cluster, "PROGRAM", str(released))
    yield from SignOnCluster(tmp_path).serve(1)


@pytest.mark.long
def test_an_upgrade_names_a_persons_token_until_it_is_kept(cluster, programs, monkeypatch):
    def overview():
        browser = Visitor(cluster, "console").enter("ann", node=0, token={"groups": ["it"]})
        return text_of(ok(browser.get("/web/admin/")))

    browser = Visitor(cluster, "console").enter("ann", node=0, token={"groups": ["it"]})
    secret = make_secret(browser, "token", name="nightly", preset="custom", permissions="view_users")

    # The last release's `dev` writes each default into the file, and the upgrade refuses this one.
    config = cluster.folder / "node1/flotilla.toml"
    config.write_text(config.read_text().replace("revoke_as_sftpgo = false\n", ""))

    monkeypatch.setattr(support.cluster, "PROGRAM", str(programs[2]))
    cluster.restarts = [cluster.restarts[0].replace(str(programs[1]), str(programs[2]))]
    cluster.restart(0, signal=15)

    soon(lambda: "token nightly was made after a sign-on" in cluster.cli("cluster", "status"))
    assert "It was made after a sign-on" in overview()
    assert 29 * DAY < soon(lambda: cluster.metric(GAUGE)) - time.time() <= 30 * DAY
    ok(cluster.rest("GET", "users", token=secret))

    cluster.cli("token", "keep", "nightly")

    soon(lambda: cluster.metric(GAUGE) == 0)
    assert "after a sign-on" not in cluster.cli("cluster", "status") + overview()
    assert "nightly" not in cluster.cli("sign-on", "tokens", "ann")
    ok(cluster.rest("GET", "users", token=secret))

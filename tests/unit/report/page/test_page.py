"""The status page shows every state, no secret data, and no outside text as HTML."""

import base64
import gzip
import hashlib
import re
from dataclasses import replace
from typing import Any

import pytest

from bridge.model.configuration.desired import Tree
from bridge.model.cycle.conditions import Condition
from bridge.model.reasons import Reason, State
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.history import TimeSpan
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord, quarantine_label_name
from bridge.model.stored.requests import Pause
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import UpdateState
from bridge.model.text.times import timestamp, two_unit_duration
from bridge.model.vault.view import NOT_READ_YET
from bridge.model.versions.labels import (
    EXPIRED_OR_REVOKED,
    GOOD,
    LEASE,
    ROLE,
    ROLL,
    UNUSED,
    identity_labels,
)
from bridge.model.versions.source import ROLE_PATH_CREATED, Identity
from bridge.report.http.answers import BridgeState
from bridge.report.next_step import remedy
from bridge.report.page import ALL_DETAILS, page_of, read_query
from bridge.report.page.render import render_page, security_headers, status_page
from bridge.report.page.rotations import WIDTH, rotations_of, timeline_of
from bridge.report.page.rows import vault_ui_url
from bridge.report.page.times import ago, relative_time
from bridge.report.page.view import Attention, PageView, Query, Rotation, Row, Severity, StatusLine
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kv.source import KvPath, KvPrefix
from bridge.sources.static.source import StaticRoles
from tests.support import page_scenes
from tests.support.page_scenes import ACCESSOR_ID, DAY, LEASE_ID, NOW, UI, WRITER, Scene

EVIL = "</style><script>document.title='x'</script><img src=x onerror=alert(1)>\"'`&{{7*7}}"


def view_of(scene: Scene | BridgeState, query: str = "") -> PageView:
    """Return the view of a scene."""
    bridge_state = scene if isinstance(scene, BridgeState) else scene.bridge_state()
    return page_of(bridge_state, read_query(query))


def rows(view: PageView) -> dict[str, Row]:
    """Return the rows by name."""
    return {row.secret.name: row for section in view.sections for row in section.rows}


def html(bridge_state: BridgeState) -> str:
    """Return the document."""
    return status_page(bridge_state).body.decode()


def summary_of(name: str, view: PageView) -> str:
    """Return the markup of a closed row."""
    return render_page(view).partition(f'<summary id="s-{name}">')[2].partition("</summary>")[0]


def figures(view: PageView) -> list[int]:
    """Return the numbers of the headline, and of the sentence below it."""
    return [
        int(number) for number in re.findall(r"\d+", f"{view.headline.text} {view.headline.detail}")
    ]


def conditions(bridge_state: BridgeState, *replacements: Condition) -> BridgeState:
    """Return the bridge's state with these conditions in its plan."""
    assert bridge_state.last_report
    assert bridge_state.last_report.plan
    plan = replace(bridge_state.last_report.plan, conditions=replacements)
    return replace(bridge_state, last_report=replace(bridge_state.last_report, plan=plan))


def condition(name: str = "db", **changes: Any) -> Condition:
    """Return a synced condition."""
    base = Condition(
        name=name,
        state=State.SYNCED,
        reason=Reason.UP_TO_DATE,
        message="",
        vault_version=2,
        running_version=2,
        versions=(1, 2),
    )
    return replace(base, **changes)


# --- the headline ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("known", "tone", "headline"),
    [
        (page_scenes.fine().bridge_state(), Severity.GOOD, "All 12 secrets are current."),
        (page_scenes.rolling().bridge_state(), Severity.MOVES, "12 of 13 secrets are current."),
        (page_scenes.failed().bridge_state(), Severity.BAD, "12 of 17 secrets are current."),
        (
            page_scenes.sealed().bridge_state(),
            Severity.BAD,
            "Vault cannot be used. Services keep the credentials they have.",
        ),
        (page_scenes.empty().bridge_state(), Severity.WAITS, "No secret is configured."),
        (page_scenes.starting(), Severity.MOVES, "The bridge starts."),
        (
            page_scenes.standing_by(),
            Severity.WAITS,
            "This bridge stands by; the one on manager-2 leads.",
        ),
        (page_scenes.without_swarm(seen=False), Severity.BAD, "The swarm cannot be seen yet."),
        (
            replace(page_scenes.fine().bridge_state(), age=1e4),
            Severity.BAD,
            "This bridge is stuck.",
        ),
        (page_scenes.unfit(), Severity.BAD, "This bridge is unfit."),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_headline_summarizes_each_scene(known: BridgeState, tone: Severity, headline: str) -> None:
    view = view_of(known)
    assert (view.headline.tone, view.headline.text) == (tone, headline)


def test_the_headline_counts_each_secret_once_as_the_filters_do() -> None:
    """An overdue and a paused secret have Vault's current version, yet are in other sections."""
    view = view_of(page_scenes.with_overdue())
    current, total, *others = figures(view)
    assert [*others, current] == [section.count for section in view.sections] == [4, 1, 1, 11]
    assert total == view.total == 17


def test_last_known_state_is_shown_with_its_age_during_a_swarm_outage() -> None:
    view = view_of(page_scenes.without_swarm())
    assert view.headline.tone == Severity.BAD
    assert (view.is_known, view.rows_at) == (False, NOW)
    assert view.headline.text == "The state is not known."
    assert view.headline.detail.endswith("3m ago.")
    assert view.facts[0] == StatusLine("Bridge", "waits")
    (banner,) = view.banners
    assert "connection refused." in banner.text
    assert len(rows(view)) == 12


def test_unread_vault_is_not_shown_as_unreachable() -> None:
    bridge_state = page_scenes.fine().bridge_state()
    assert bridge_state.last_report
    assert bridge_state.last_report.world
    vault = bridge_state.last_report.world.vault
    vault = replace(vault, as_of=3.0, paths=dict.fromkeys(vault.paths, NOT_READ_YET))
    world = replace(bridge_state.last_report.world, vault=vault)
    view = view_of(
        replace(bridge_state, last_report=replace(bridge_state.last_report, world=world))
    )
    assert (view.headline.tone, view.headline.text) == (
        Severity.MOVES,
        "The first look at Vault is under way.",
    )
    assert not view.banners
    assert StatusLine("Vault", "is asked for the first time") in view.facts


ENDS = timestamp(page_scenes.NOW + 22 * 60)
"""When the first lease of the sealed scene expires."""


def test_sealed_vault_is_one_banner_that_no_row_repeats() -> None:
    view = view_of(page_scenes.sealed())
    (banner,) = view.banners
    assert banner.tone == Severity.BAD
    first = f"No lease is renewed meanwhile: the first, of ledger_db, expires in 22m, at {ENDS}."
    assert banner.text == f"Vault is sealed. {first}"
    assert "`vault.address`" in banner.remedy
    assert all(row.quiet and not row.to_do for row in rows(view).values())
    not_waiting = {name for name, row in rows(view).items() if row.standing != Attention.WAITS}
    assert not_waiting == {"billing_db"}  # its password may expire, which `/readyz` reports too
    with_version = {row.secret.name for row in rows(view).values() if row.secret.vault_version}
    assert with_version == {
        "shop_db",
        "ledger_db",
        "billing_db",
    }  # generations, which the swarm knows


def test_problems_of_the_whole_bridge_are_banners() -> None:
    scene = page_scenes.fine()
    scene.pauses[""] = Pause(timestamp(NOW - DAY), "migration, see CHG-4711")
    bridge_state = scene.bridge_state(refused=("bridge.yaml:3 poll: unknown key",))
    assert bridge_state.last_report
    bridge_state = replace(
        bridge_state, last_report=replace(bridge_state.last_report, login_expires_at=NOW + 2 * DAY)
    )
    banners = {banner.title: banner.text for banner in view_of(bridge_state).banners}
    assert "unknown key" in banners["The new configuration is invalid"]
    assert "see CHG-4711" in banners["Paused by an operator"]
    assert "The bridge's own credential expires in 2d" in banners
    assert len(banners) == 3
    assert [banner.tone for banner in view_of(bridge_state).banners][-1] == Severity.WAITS


# --- rows -----------------------------------------------------------------------------------------


def test_each_secret_is_in_the_section_for_its_standing() -> None:
    standings = {name: row.standing for name, row in rows(view_of(page_scenes.failed())).items()}
    not_current = {
        name: standing for name, standing in standings.items() if standing != Attention.CURRENT
    }
    assert not_current == {
        "report_db_password": Attention.NEEDS,
        "partner_api_key": Attention.NEEDS,
        "feature_flags_token": Attention.NEEDS,
        "shop_db_password": Attention.MOVES,
        "legacy_ftp_password": Attention.WAITS,
    }


def test_overdue_secret_needs_attention() -> None:
    view = view_of(
        conditions(page_scenes.empty().bridge_state(), condition(created=NOW - DAY, overdue=True))
    )
    assert rows(view)["db"].standing == Attention.NEEDS
    assert ">overdue<" in render_page(view)
    assert "#i-overdue" in summary_of("db", view)
    assert "#i-synced" not in summary_of("db", view)


def test_the_worst_secrets_come_first() -> None:
    mixed = (
        condition("overdue", created=NOW - DAY, overdue=True),
        condition("held", state=State.HELD, reason=Reason.PERMISSION_DENIED),
        condition("z_failed", state=State.DEGRADED, reason=Reason.ROLL_FAILED),
        condition("a_failed", state=State.DEGRADED, reason=Reason.ROLL_FAILED),
    )
    view = view_of(conditions(page_scenes.empty().bridge_state(), *mixed))
    assert list(rows(view)) == ["z_failed", "a_failed", "held", "overdue"]


def test_a_row_names_its_services_and_the_worst_first() -> None:
    bridge_state = page_scenes.fine().bridge_state()
    *services, last = rows(view_of(bridge_state))["search_elastic_password"].services
    unhealthy = replace(last, reason=Reason.SERVICE_UNHEALTHY)
    view = view_of(conditions(bridge_state, condition(services=(*services, unhealthy))))
    named = re.findall(r'<i class="(\w+)"></i>(\w+)', summary_of("db", view))
    assert named == [("degraded", last.name), *(("synced", s.name) for s in services[:2])]
    assert "+9" in summary_of("db", view)


def test_a_secret_that_is_no_longer_configured_waits() -> None:
    gone = condition("old", state=State.HELD, reason=Reason.UNMAPPED, vault_version=None)
    view = view_of(conditions(page_scenes.empty().bridge_state(), condition(), gone))
    assert figures(view) == [1, 2, 1]
    assert rows(view)["old"].standing == Attention.WAITS


def test_roll_shows_progress_and_tasks_by_version() -> None:
    row = rows(view_of(page_scenes.rolling()))["shop_db_password"]
    assert (row.secret.running_version, row.secret.vault_version, row.moved) == (7, 8, (2, 6))
    assert row.details
    api, worker = row.details.services
    assert [(c.version.number, c.running, c.others) for c in api.tasks] == [(8, 2, 1), (7, 1, 1)]
    assert [(c.version.number, c.running, c.others) for c in worker.tasks] == [(7, 2, 0)]
    assert row.details.remedy == ""


@pytest.mark.parametrize(
    ("states", "moved", "running"),
    [
        (["running -", "running -"], 0, None),
        (["running -", "preparing v1"], 0, None),
        (["preparing v1"], 0, None),
        (["running -", "running v1"], 1, 1),
        (["running v1", "running v1"], 2, 1),
    ],
)
def test_a_new_secret_is_not_current_before_all_tasks_have_it(
    states: list[str], moved: int, running: int | None
) -> None:
    scene = Scene()
    begun = RollRecord(before=(), index=1, at=timestamp(NOW - 40), started=1.0).write()
    scene.kv("db", "api", current=1, age=48.0, labels={1: {GOOD: "", f"{ROLL}id-api": begun}})
    service = scene.services["api"]
    scene.services["api"] = replace(
        service,
        previous=frozenset(),
        desired_tasks=len(states),
        update=UpdateState.UPDATING,
        update_started=NOW - 40,
    )
    task = next(task for task in scene.tasks if task.service_id == service.id)
    scene.tasks = [
        replace(
            task,
            id=f"{number}",
            state=state.split()[0],
            secret_ids=service.secret_ids if state.endswith("v1") else frozenset(),
        )
        for number, state in enumerate(states)
    ]
    view = view_of(scene)
    row = rows(view)["db"]
    assert (row.standing, row.secret.running_version) == (Attention.MOVES, running)
    assert row.moved == (moved, len(states))
    assert "in no task" not in summary_of("db", view)
    assert view.headline.text == "The secret is rolling."


def test_details_show_remedy_writer_and_marks() -> None:
    row = rows(view_of(page_scenes.failed()))["report_db_password"]
    assert row.details
    assert "`vault-bridge retry report_db_password`" in row.details.remedy
    newest = row.details.rotations[0]
    assert (newest.version.name.number, newest.by, newest.version.quarantined) == (5, WRITER, True)
    assert re.fullmatch(r"report_db_password@5-[a-z2-7]{4}", newest.version.rotation)
    (mark,) = row.details.marks
    assert mark.what == "v5 on report_worker set aside: it failed"
    assert "exited with code 1" in mark.why
    paused = rows(view_of(page_scenes.failed()))["legacy_ftp_password"].details
    assert paused
    assert [(m.what, m.at, m.why) for m in paused.marks] == [
        ("Operator ops: pause of this secret", NOW - 2 * DAY, paused.marks[0].why)
    ]
    assert "CHG-4711" in paused.marks[0].why


@pytest.mark.parametrize(("left", "low"), [(2400.0, False), (600.0, True), (-5.0, True)])
def test_bar_shows_the_remaining_share_of_a_lease(left: float, low: bool) -> None:
    scene = Scene()
    scene.role("db", "api", left=left)
    bar = rows(view_of(scene))["db"].lease
    assert bar
    assert bar.low == low
    assert bar.left == pytest.approx(max(0.0, left / 3600))


# --- rotations ------------------------------------------------------------------------------------


def _version(
    source: Any, number: int, created: float, born: str = ROLE_PATH_CREATED, **labels: str
) -> SecretVersion:
    identity = Identity(source, born, number, timestamp(created))
    all_labels = identity_labels("default", "db", identity) | labels
    version = SecretVersion.read(
        DockerSecret(f"id{number}", f"db_v{number}", created + 2, all_labels)
    )
    assert version
    return version


def _rotations(*versions: SecretVersion) -> tuple[Rotation, ...]:
    return rotations_of(versions, {})


def test_credentials_overlap_from_issue_until_the_older_is_revoked() -> None:
    role = DatabaseRole("", "database", "shop")
    labels = {ROLE: "shop", LEASE: "a", "vault-bridge.accessor": "b", GOOD: timestamp(NOW)}
    old = _version(role, 1, NOW - 900, **labels, **{EXPIRED_OR_REVOKED: timestamp(NOW - 100)})
    new = _version(role, 2, NOW - 300, **labels)
    assert [rotation.both for rotation in _rotations(new, old)] == [
        TimeSpan(NOW - 300, NOW - 100),
        None,
    ]
    alive = _version(role, 1, NOW - 900, **labels)
    assert _rotations(new, alive)[0].both == TimeSpan(NOW - 300, None)


def test_versions_of_a_path_are_in_use_together_while_services_are_rolled() -> None:
    path = KvPath("", "secret", "db")
    record = RollRecord(before=(), index=1, at=timestamp(NOW - 290), done=timestamp(NOW - 200))
    rolled = {f"{ROLL}s": record.write()}
    old = _version(path, 1, NOW - 900, page_scenes.PATH_CREATED, **{UNUSED: timestamp(NOW - 150)})
    good = _version(
        path, 2, NOW - 300, page_scenes.PATH_CREATED, **rolled, **{GOOD: timestamp(NOW - 100)}
    )
    assert _rotations(good, old)[0].both == TimeSpan(NOW - 290, NOW - 150)
    mark = Quarantine(QuarantineCause.FAILURE, timestamp(NOW - 180), "it fails").write()
    failed = _version(
        path, 2, NOW - 300, page_scenes.PATH_CREATED, **rolled, **{quarantine_label_name("s"): mark}
    )
    kept = _version(path, 1, NOW - 900, page_scenes.PATH_CREATED)
    (newest, _) = _rotations(failed, kept)
    assert newest.version.quarantined
    assert newest.both == TimeSpan(NOW - 290, NOW - 180)
    # Another service has converged on it, and keeps it.
    assert rotations_of((failed, kept), {}, {failed.id})[0].both == TimeSpan(NOW - 290, None)


def test_the_drawing_has_a_lane_for_each_version_and_stays_within_its_box() -> None:
    for row in rows(view_of(page_scenes.failed())).values():
        assert row.details
        drawn = row.details.timeline
        assert drawn
        assert [lane.label for lane in drawn.lanes] == [
            r.version.name.short for r in row.details.rotations
        ]
        for lane in drawn.lanes:
            assert all(s.x >= 0 and s.x + s.width <= WIDTH for s in lane.segments)
        assert all(band.y + band.height <= drawn.height for band in drawn.bands)
        assert drawn.ticks[0].text == "now"
    assert timeline_of((), NOW) is None


# --- search ---------------------------------------------------------------------------------------


def test_a_search_finds_by_secret_service_and_reason() -> None:
    matches = [
        rows(view_of(page_scenes.failed(), f"q={text}")).keys() for text in ("edge+PROXY", "rollf")
    ]
    assert matches == [{"edge_tls_key", "edge_ca_bundle"}, {"report_db_password"}]
    view = view_of(page_scenes.failed(), "q=shop&state=moves")
    assert list(rows(view)) == ["shop_db_password"]
    assert view.total == 17
    assert [section.count for section in view.sections] == [3, 1, 1, 12]


def test_invalid_query_selects_everything() -> None:
    assert read_query("state=bogus&x=1&q=") == Query()
    assert read_query("q=" + "a" * 300).text == "a" * 200
    assert read_query("q=a&" + "x" * 9000) == Query()
    assert read_query("open=a&open=b").open == {"a", "b"}


def test_large_page_has_details_only_for_requested_rows() -> None:
    bridge_state = page_scenes.many(ALL_DETAILS + 1).bridge_state()
    name = bridge_state.desired.secrets[3].name
    by_name = rows(view_of(bridge_state, f"open={name}"))
    assert [row.secret.name for row in by_name.values() if row.details] == [name]
    assert all(row.details for row in rows(view_of(bridge_state, "q=shop")).values())


def test_page_of_a_thousand_secrets_stays_small() -> None:
    body = status_page(page_scenes.many().bridge_state()).body
    assert len(body) < 1_200_000
    assert len(gzip.compress(body, 6)) < 100_000


# --- safety ---------------------------------------------------------------------------------------


def test_outside_text_is_escaped() -> None:
    bridge_state = page_scenes.failed().bridge_state()
    assert bridge_state.last_report
    assert bridge_state.last_report.plan
    first = bridge_state.last_report.plan.conditions[0]
    service = replace(first.services[0], name=EVIL, message=EVIL, state=State.HELD)
    bad = replace(first, name=EVIL, message=EVIL, state=State.HELD, services=(service,))
    bridge_state = conditions(bridge_state, bad, *bridge_state.last_report.plan.conditions[1:])
    vitals = replace(bridge_state.vitals, trouble=EVIL)
    bridge_state = replace(
        bridge_state, vitals=vitals, refused=(EVIL,), query=f"q={EVIL}&open={EVIL}"
    )
    bridge_state = replace(bridge_state, desired=replace(bridge_state.desired, instance=EVIL))
    for variant in (bridge_state, replace(bridge_state, query="")):
        text = html(variant)
        assert "<img" not in text
        assert text.count("<script") == text.count("</script") == 1
        assert text.count("<style") == text.count("</style") == 1
    assert "onerror=alert" in html(replace(bridge_state, query=""))  # it is shown, as text


def test_neither_lease_ids_nor_accessors_are_shown() -> None:
    scene = page_scenes.failed()
    labels = [value for secret in scene.docker for value in secret.labels.values()]
    assert any(LEASE_ID in value for value in labels)
    assert any(ACCESSOR_ID in value for value in labels)
    text = html(scene.bridge_state())
    assert "v-bridge-shop-x1" in text
    assert LEASE_ID not in text
    assert ACCESSOR_ID not in text


@pytest.mark.parametrize("tag", ["style", "script"])
def test_the_policy_allows_the_pages_own_style_and_script_alone(tag: str) -> None:
    (content,) = re.findall(
        rf"<{tag}>(.*?)</{tag}>", html(page_scenes.fine().bridge_state()), re.DOTALL
    )
    digest = base64.b64encode(hashlib.sha256(content.encode()).digest()).decode()
    policy = dict(
        part.split(" ", 1) for part in security_headers()["content-security-policy"].split("; ")
    )
    assert policy[f"{tag}-src"] == f"'sha256-{digest}'"
    assert policy["default-src"] == "'none'"
    assert "unsafe" not in " ".join(policy.values())


def test_page_loads_no_external_resource() -> None:
    text = html(page_scenes.failed().bridge_state())
    assert not re.findall(r"<(?:link|img|script|iframe)[^>]+(?:src|href)=[\"'](?!data:)", text)
    assert not re.findall(
        r"\s(?:style|on\w+)=", re.sub(r"<script>.*?</script>", "", text, flags=re.DOTALL)
    )
    origins = set(re.findall(r"(?:https?:)//[^/\"'%]+", text))
    assert origins == {UI.removesuffix("/"), "http://www.w3.org"}
    assert '<noscript><meta http-equiv="refresh"' in text


# --- formatting -----------------------------------------------------------------------------------


def test_times_have_their_two_largest_units() -> None:
    assert [two_unit_duration(s) for s in (0, 59.6, 200, 3600, 90_000, 1e7)] == [
        "0s",
        "1m",
        "3m 20s",
        "1h",
        "1d 1h",
        "115d 17h",
    ]
    assert (ago(0.2), ago(61)) == ("just now", "1m ago")
    assert (relative_time(61), relative_time(-61)) == ("in 1m 1s", "1m ago")


def test_links_lead_to_vaults_own_interface() -> None:
    path = KvPath("team-a/b", "kv/shop", "apps/a?b c")
    assert (
        vault_ui_url(UI, path)
        == f"{UI}/ui/vault/secrets/kv%2Fshop/show/apps/a%3Fb%20c?namespace=team-a%2Fb"
    )
    role, pair = DatabaseRole("", "database", "shop"), StaticRoles("", "database", ("a", "b"))
    assert vault_ui_url(f"{UI}/vault", role).startswith(f"{UI}/vault/ui/vault/secrets/database/")
    assert vault_ui_url(UI, role) == f"{UI}/ui/vault/secrets/database/show/role/shop?type=dynamic"
    assert vault_ui_url(UI, pair) == f"{UI}/ui/vault/secrets/database/list?tab=role"
    assert vault_ui_url("", path) == ""


def test_a_remedy_names_the_secret_and_the_service() -> None:
    assert "`vault-bridge resume db`" in remedy(Reason.PAUSED, "db", kind="kv")
    assert "`vault-bridge approve db`" in remedy(Reason.NEEDS_APPROVAL, "db", kind="kv")
    assert "--no-trunc api`" in remedy(Reason.CANNOT_START, "db", "api", kind="kv")
    assert remedy(Reason.UP_TO_DATE, "db", kind="kv") == ""


def test_a_current_secret_without_a_service_shows_no_rollout():
    scene = Scene()
    scene.kv("spare", current=1)
    summary = summary_of("spare", view_of(scene))
    assert "v1" in summary
    assert "→" not in summary


def test_a_tree_is_not_counted_as_a_secret_during_a_seal():
    state = page_scenes.sealed().bridge_state()
    content, secret = state.desired.secrets[0].content, state.last_report.plan.conditions[0]
    tree = Tree(folder=KvPrefix("", "kv", "apps"), name="app_{path}", content=content)
    state = replace(state, desired=replace(state.desired, trees=(tree,)))
    of_tree = replace(secret, name=tree.name)
    assert view_of(conditions(state, secret, of_tree)).total == 1
    assert view_of(conditions(state, of_tree)).headline.tone == Severity.BAD

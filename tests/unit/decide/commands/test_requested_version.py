"""The version that a request means, and what its ``--wait`` has to see."""

from dataclasses import replace

import pytest

from bridge.decide.commands.requested_version import ExpectedVersion, with_latest_vault_deletions
from bridge.decide.versions.late_writes import (
    rollback_requested_after_write,
    unmirrored_vault_versions,
)
from bridge.model.reasons import Reason
from bridge.model.stored.requests import NEXT_GENERATION, OperatorRequest, RequestCommand
from bridge.model.stored.vault_reads import VaultRead, VaultReadAnswer
from bridge.model.vault.view import Unusable
from bridge.model.versions.documents import Deletion, KvDocument, KvVersion
from tests.support.builders import (
    NOW,
    created,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    world_of,
)

WORLD = world_of(document(2), [secret_of(1), secret_of(2)], [service_of("api", "db_v2")])
VERSIONS = WORLD.swarm.versions_of("default", "db")
ROLLBACK = OperatorRequest(do=RequestCommand.ROLLBACK, at="t", to=2, written_until=created(3))
THIRD = ExpectedVersion(secret="db", version=3, created=created(3))


@pytest.mark.parametrize(
    ("stored", "pending", "kept_out"),
    [
        (None, None, []),
        (None, ROLLBACK, [3]),
        (ROLLBACK, None, [3]),
        (None, replace(ROLLBACK, refused="no"), []),
        (ROLLBACK, OperatorRequest(do=RequestCommand.RETRY, at="t"), [3]),
        (ROLLBACK, OperatorRequest(do=RequestCommand.RESUME, at="t"), []),
    ],
)
def test_a_rollback_keeps_out_only_earlier_unmirrored_writes(stored, pending, kept_out):
    versions = [replace(VERSIONS[0], rollback=stored)]
    writes = [*unmirrored_vault_versions(document(4), VERSIONS), VERSIONS[0].identity]
    assert [
        w.version for w in writes if rollback_requested_after_write(w, versions, pending)
    ] == kept_out


def test_a_destruction_counts_at_once_and_a_missing_path_does_not():
    destroyed = replace(document(2), versions={1: KvVersion(created(1), destroyed=True)})
    deletions = [
        version.deletion for version in with_latest_vault_deletions(VERSIONS, destroyed, NOW)
    ]
    assert deletions == [Deletion.NONE, Deletion.DESTROYED]
    assert with_latest_vault_deletions(VERSIONS, KvDocument("", 0, {}), NOW) == list(VERSIONS)


@pytest.mark.parametrize("version", [1, 2, 3])
def test_a_named_version_must_be_mirrored_and_in_the_spec(version):
    plan = plan_of(desired_of("api"), WORLD)
    for time in (created(version), NEXT_GENERATION):
        expected = ExpectedVersion(secret="db", version=version, created=time)
        assert expected.is_newer_than_all(VERSIONS) == (version == 3)
        assert bool(expected.mismatch_messages(plan)) == (version != 2)
    assert not replace(expected, is_named=False).mismatch_messages(plan)
    assert replace(expected, secret="removed").mismatch_messages(plan)


@pytest.mark.parametrize(("version", "cause"), [(2, None), (3, "deleted")])
def test_the_error_of_an_earlier_version_ends_no_wait(version, cause):
    errors = {"db": Unusable(Reason.VERSION_DELETED, "deleted", version=version)}
    assert THIRD.why_unusable(WORLD.swarm, errors) == cause


def test_the_leaders_answer_carries_no_custom_metadata():
    question, path = VaultRead(secrets=("db",), at="t"), VERSIONS[0].identity.source
    assert VaultRead.read(question.write()) == question
    annotated = replace(document(2), annotations=(("note", "private"),))
    label = replace(question, answer=VaultReadAnswer({path: annotated})).write()
    assert "private" not in label
    assert VaultRead.read(label).answer.documents == {path: document(2)}

"""Engine 29 prints nameservers in their canonical form, and earlier ones as they were written."""

import hashlib
import json

import pytest

from bridge.model.swarm.fingerprint import (
    fingerprint,
    release_hash_ignoring_force,
    template_hashes_by_engine,
)


def _spec(address):
    container = {"Image": "i", "DNSConfig": {"Nameservers": ["10.0.0.1", address]}}
    return {"TaskTemplate": {"ContainerSpec": container}}


@pytest.mark.parametrize(
    ("written", "canonical"),
    [
        ("2001:DB8::1", "2001:db8::1"),
        ("2001:0db8:0:0:0:0:0:1", "2001:db8::1"),
        ("::FFFF:102:304", "::ffff:1.2.3.4"),
    ],
)
def test_an_upgrade_of_the_engine_changes_no_service(written, canonical):
    before, after = _spec(written), _spec(canonical)
    assert template_hashes_by_engine(before)[0] == template_hashes_by_engine(after)[0]
    assert fingerprint(before) == fingerprint(after) != fingerprint(_spec("2001:db8::2"))
    assert release_hash_ignoring_force(before["TaskTemplate"]) == release_hash_ignoring_force(
        after["TaskTemplate"]
    )

    for spec in (before, after):
        text = json.dumps(spec["TaskTemplate"], sort_keys=True)
        label_of_0_10_0 = hashlib.sha256(text.encode()).hexdigest()[:32]
        assert label_of_0_10_0 in {hashes.unforced for hashes in template_hashes_by_engine(spec)}

"""The writer's record of which status documents are outdated."""

from math import inf

from bridge.publish.vault_status.copies import CachedDocument, DocumentCache


def written(clock, until=inf, **documents):
    copies = DocumentCache(clock)
    copies.set_wanted_documents(documents)
    for key, document in documents.items():
        copies.put(key, CachedDocument(1, document, until))
    assert not copies.outdated()
    return copies


def test_a_document_that_vault_deletes_by_itself_becomes_outdated_without_any_change():
    times = [0.0]
    copies = written(lambda: times[-1], until=10.0, a="one", b="one")
    copies.put("b", CachedDocument(2, "one", 20.0))
    times.append(10.0)
    assert list(copies.outdated()) == ["a"]
    times.append(20.0)
    assert list(copies.outdated()) == ["a", "b"]


def test_a_change_goes_before_the_backlog_and_is_dropped_when_it_is_undone():
    copies = written(lambda: 0.0, a="one", b="one")
    copies.set_wanted_documents({"a": "two", "b": "one", "new": "one"})
    copies.set_wanted_documents({"a": "two", "b": "two", "new": "one"})
    assert list(copies.outdated()) == ["b", "a", "new"]
    copies.set_wanted_documents({"a": "one", "b": None})
    assert list(copies.outdated()) == ["b"]


def test_a_document_is_unwanted_until_it_is_deleted_or_wanted_again():
    copies = written(lambda: 0.0, a="one", b="one")
    copies.set_wanted_documents({})
    assert copies.unwanted_keys() == {"a", "b"}
    copies.drop("a")
    copies.set_wanted_documents({"b": "one"})
    assert not copies.unwanted_keys()
    assert not copies.outdated()

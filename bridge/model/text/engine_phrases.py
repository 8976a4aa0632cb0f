"""Rewrites the Docker engine's phrases in a message as plain sentences for operators.

For example, "a task reported: task: non-zero exit (1)" becomes "a task exited with code 1".

Labels, the log of actions and the evidence keep the engine's text. The text is translated only when
a message is shown, so the labels of every release read alike. An unknown error is left unchanged,
since it is the reader's only hint at the cause.

A label may hold several findings, joined by semicolons. They are shown as sentences, with any
advice last.
"""

from __future__ import annotations

import re

_UPDATE_STATUS = (
    r" \((?:\w+: )?(?:(?:update|rollback) (?:completed|in progress"
    r"|(?:paused|rolled back) due to failure or early termination of task \w+)"
    r"|manually requested rollback)\)"
)
"""Swarm's ``UpdateStatus``, which repeats the message around it and adds a task's id."""

_REPORTED = r"(?:a task reported|a task said|the latest reported): "
_EXIT = r"task: non-zero exit \((\d+)\)"
_UNHEALTHY = r"dockerexec: unhealthy container(?: \(masked\))?"

_TRANSLATIONS = tuple(
    (re.compile(pattern), replacement)
    for pattern, replacement in (
        (_UPDATE_STATUS, ""),
        (rf"{_REPORTED}{_EXIT}: {_UNHEALTHY}", r"its health check failed (exit \1)"),
        (rf"{_REPORTED}{_UNHEALTHY}", "its health check failed"),
        (rf"{_REPORTED}{_EXIT}", r"a task exited with code \1"),
        (rf"{_REPORTED}no error, but it exited", "a task exited"),
        (r"adoption restarts no task, so (\S+) keeps", r"\1 still uses"),  # a label of 0.7.0
    )
)

_TASK_ERROR = r"(?:a task exited with code \d+|its health check failed(?: \(exit \d+\))?)"

_SENTENCES = tuple(
    (re.compile(pattern), replacement)
    for pattern, replacement in (
        (rf"({_TASK_ERROR})(; the service fails on [^;]+ too); \1(?![\d ])", r"\1\2"),
        (r"; the service was unhealthy before", ". The service was already unhealthy"),
        (r"; the (service fails on [^;:]+ too)", r". The \1"),
        (rf"a task did not stay up on it; (?={_TASK_ERROR})", ""),
        (rf"(the service back|stopped the update); (?={_TASK_ERROR})", r"\1 after "),
        (rf"yet to stop; (?={_TASK_ERROR})", "yet to stop. Meanwhile, "),
        (rf"; (?={_TASK_ERROR})", ", and "),
    )
)

_LEADING_REACTION = re.compile(
    r"^(?:Swarm (?:rolled the service back|stopped the update)|a task did not stay up on it); "
    r"(?=a task|its)"
)

_STORED_ADVICE = (
    "; read its log first: a service that exits by design needs `kind: worker` or `kind: job`, and"
    " any other `kind: server`"
)
_INLINE_REMARKS = {
    ", as a task does when its health check fails": (
        ". A task may also exit with 0 when its health check fails"
    ),
    _STORED_ADVICE: (
        ". If the log shows that the service exits by design, give it `kind: worker` or `kind: job`"
        " in `rollout.services`, and otherwise `kind: server`"
    ),
}
"""Maps a remark inside a stored message to the sentence that is shown at the end instead."""


def translate_engine_phrases(text: str) -> str:
    """Return a message with the engine's known phrases replaced by plain words.

    Parts of the message may have been translated already.
    """
    text = _replace_known_phrases(text)
    ending = ""
    for remark, sentence in _INLINE_REMARKS.items():
        if remark in text or sentence in text:
            text = text.replace(remark, "").replace(sentence, "")
            ending += sentence
    if "; " in text:
        for pattern, replacement in _SENTENCES:
            text = pattern.sub(replacement, text)
    return text.removesuffix(".") + ending if ending else text


def _replace_known_phrases(text: str) -> str:
    for pattern, replacement in _TRANSLATIONS:
        text = pattern.sub(replacement, text)
    return text


def cause_of_failure(why: str) -> str:
    """Return the cause of a failure in plain words, given the message that a label stores.

    If the message quotes a task's error, an opening such as "Swarm rolled the service back" is left
    out.
    """
    return translate_engine_phrases(_LEADING_REACTION.sub("", _replace_known_phrases(why)))


_KNOWN_ERROR = re.compile(
    r"(?:task: non-zero exit \((?P<code>\d+)\))?"
    r"(?P<unhealthy>(?:: )?dockerexec: unhealthy container(?: \(masked\))?)?"
)


def describe_task_error(error: str) -> str:
    """Return a clause such as "a task exited with code 1" for "task: non-zero exit (1)".

    An unknown error is quoted unchanged, since it is the reader's only hint at the cause.
    """
    known = _KNOWN_ERROR.fullmatch(error) if error else None
    if known is None:
        return f"a task reported: {error or 'no error'}"
    if not known["unhealthy"]:
        return f"a task exited with code {known['code']}"
    if known["code"]:
        return f"its health check failed (exit {known['code']})"
    return "its health check failed"

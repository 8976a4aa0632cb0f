"""Formats next steps as sentences, for an operator who has a shell on the swarm."""

from collections.abc import Callable, Iterable

from bridge import encode
from bridge.model.advice.step import SERVICE, Command, Setting, Shell, Step, Undelete, Write


def format_steps(steps: Iterable[Step], name: str = "NAME", service: str = "") -> str:
    """Return the advised steps as a paragraph for an operator, without the last full stop.

    Args:
        name, service: The names of the secret and the affected service, to put into commands.
    """
    return steps_as_paragraph(steps, lambda step: step_sentence_with_command(step, name, service))


def steps_as_paragraph(steps: Iterable[Step], sentence_of: Callable[[Step], str]) -> str:
    """Join advised steps into a paragraph with "Then" or "Or", without the last full stop."""
    return ". ".join(sentences_with_then_or(steps, sentence_of))


def sentences_with_then_or(steps: Iterable[Step], sentence_of: Callable[[Step], str]) -> list[str]:
    """Return a sentence for each advised step; all but the first begin with "Then" or "Or"."""
    sentences: list[str] = []
    for step in steps:
        link = "Then " if step.then else "Or "
        sentences.append((link if sentences else "") + sentence_of(step))
    return sentences


def step_sentence_with_command(step: Step, name: str, service: str) -> str:
    """Return one step as a sentence, with the shell command or configuration key that it needs."""
    match step.action:
        case Command() as command:
            words = ["vault-bridge", command.name]
            if not command.for_all:
                words += command.secrets or [name]
            if command.to is not None:
                words += ["--to", str(command.to)]
            if command.flag:
                words.append(f"--{command.flag}")
            return step_sentence(step, encode.shell(*words))
        case Shell() as shell:
            line = encode.shell(*(service if w == SERVICE and service else w for w in shell.words))
            return step_sentence(step, line)
        case Setting(key, value):
            return step_sentence(step, f"{key}: {value}" if value else key)
        case Undelete():
            return step_sentence(step, "vault kv undelete")
        case Write(rolls_back_first=True):
            return f"{step_sentence(step, 'vault kv rollback')}, then `vault kv patch`"
        case Write():
            return step_sentence(step, suffix=" to Vault")
        case _:
            return step_sentence(step)


def step_sentence(step: Step, code: str | None = None, *, suffix: str = "") -> str:
    """Return an advised step as one sentence.

    The form is "<text><suffix>, if <condition>: `<code>` (<page in the docs>)". Parts that are
    missing are left out.
    """
    text = step.text + suffix
    if step.when:
        text += f", if {step.when}"
    if code:
        text += f": `{code}`"
    if step.page:
        text += f" (docs/{step.page.partition('#')[0]})"
    return text


RENAME_FIELD = "give the field another name, or remove it: patch it with null in JSON"

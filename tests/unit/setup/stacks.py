"""Stack files for ``render``."""

from bridge.config.yaml_file import YamlDocument
from bridge.setup.stack_file import Stack


def stack_of(**names):
    secrets = {key: {"external": True, "name": name} for key, name in names.items()}
    stack = Stack()
    data = {"services": {"web": {"secrets": list(names)}}, "secrets": secrets}
    stack.add(data, YamlDocument(file="f").problem, {})
    return stack

"""Lets ``fields.values`` mean the field of that name, and only ``fields.values()`` the method.

After a dot, jinja2 prefers a map's method to its key, and would put the method's address in a file.
"""

from __future__ import annotations

from jinja2 import nodes
from jinja2.visitor import NodeTransformer

DICT_METHODS = frozenset(name for name in dir(dict) if not name.startswith("_"))


def prefer_fields_to_dict_methods(tree: nodes.Template) -> None:
    """Rewrite a parsed template so that ``x.values`` means the key, not the dict's method.

    ``x.values`` becomes ``x["values"]``, unless it is called.
    """
    callees: list[nodes.Node] = [call.node for call in tree.find_all(nodes.Call)]
    called_names = {callee.name for callee in callees if isinstance(callee, nodes.Name)}
    for assignment in tree.find_all(nodes.Assign):  # as in {% set get = fields.get %}
        target = assignment.target
        if isinstance(target, nodes.Name) and target.name in called_names:
            callees.append(assignment.node)
    ambiguous = {id(node) for node in tree.find_all(nodes.Getattr) if node.attr in DICT_METHODS}
    if uncalled := ambiguous - set(map(id, callees)):
        _AttributesToKeys(uncalled).visit(tree)


class _AttributesToKeys(NodeTransformer):
    def __init__(self, node_ids: set[int]) -> None:
        self._node_ids = node_ids

    def visit_Getattr(self, node: nodes.Getattr) -> nodes.Expr:  # noqa: N802 - jinja2's name
        self.generic_visit(node)
        if id(node) in self._node_ids:
            return nodes.Getitem(node.node, nodes.Const(node.attr), node.ctx)
        return node

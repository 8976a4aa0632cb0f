"""Turn the KV paths below a tree's prefix into named secrets.

Say that a tree lists 300 paths, and that services use two of them. Only those two become secrets,
and only they are read. The rules are:

1. A path is a secret while it is needed: a service requests its name or refers to a version of it,
   or the tree mirrors all its paths. An alias that no service names is kept up to date for the
   next deploy, until its path is deleted or forgotten.
2. A mirrored and needed path stays a secret, whatever the listing says: the path may be missing in
   Vault, or the prefix may be unlistable (I9). Reading the path itself gives the reason. If a tree
   mirrors all, a mirrored path counts as needed while its folder cannot be listed.
3. Docker must allow the name, and no two paths may share one, regardless of case. The path that is
   mirrored under a name keeps it; if none is, no path gets it. Each is held separately (I8).
4. An entry in the configuration wins over a tree: for the same path, and for the names of the
   entry, its files and its aliases. Of two trees that give one path the same name, the first wins.
   A mirrored field of ``files: all`` keeps its name too. A mirrored path that a service or an
   alias has goes on rotating beside an entry with another name.
5. If a tree exceeds ``max_secrets``, its mirrored paths still rotate, but no further path is
   mirrored. One hold reports that; unneeded paths get none, since there may be very many.
6. An empty folder is only a warning, since a tree is set up before its first secret is written.
   A needed path that is missing still has its own hold, by rule 2.
7. Vault still lists a path after `vault kv delete`. Unless a service needs it, such a path counts
   as absent. Its metadata is still read, as is that of a refused path, to see that change.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache
from itertools import chain

from bridge.decide.inputs.fields import mirrored_fields
from bridge.model.advice.step import Command, Step
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.configuration.desired import PATH_PLACEHOLDER, Desired, DesiredSecret, Tree
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.world import World
from bridge.model.reasons import Owner, Reason
from bridge.model.stored.requests import RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.view import NOT_READ_YET, VaultView
from bridge.model.versions.documents import Document, PathList, Unreadable
from bridge.model.versions.names import NAME_RULE, is_valid_name
from bridge.model.versions.source import Identity, Source


@dataclass(frozen=True, slots=True)
class _PathWithSecretName:
    """A path in a tree, and the secret name that the tree would give it."""

    tree: Tree
    name: str
    source: Source


@dataclass(frozen=True, slots=True)
class _TreeListing:
    """The KV paths that Vault lists for all trees, indexed by the secret name that each would get.

    Attributes:
        claims: The paths that would get each name. The key is the name in lower case, since Docker
            treats names that differ only in case as the same.
        invalid_or_contested: The names that Docker does not allow, or that several paths would get.
        always_mirrored: The names, in lower case, of the paths in trees that mirror all.
        counts: The number of paths in each tree. A tree with more than ``max_secrets`` adds nothing
            to ``invalid_or_contested`` or ``always_mirrored``.
    """

    claims: Mapping[str, tuple[_PathWithSecretName, ...]]
    invalid_or_contested: frozenset[str]
    always_mirrored: frozenset[str]
    counts: Mapping[Tree, int]


@dataclass(frozen=True, slots=True)
class ExpandedTrees:
    """The secrets that the configured trees provide, and the holds for their problems.

    Attributes:
        secrets: A secret for each KV path that is needed now, sorted by name.
        holds: The problems of whole trees, keyed by the tree's name pattern, and those of single
            paths, keyed by secret name.
        watched: The listed paths that are no secrets, but whose metadata says whether they count.
    """

    secrets: tuple[DesiredSecret, ...]
    holds: Mapping[str, Hold]
    _listed: _TreeListing
    _trees: tuple[Tree, ...]
    _vault: VaultView
    watched: tuple[Source, ...] = field(default=(), kw_only=True)

    def has_path_for_name(self, name: str) -> bool:
        """Return whether any tree has a path that would get this secret name."""
        claims = self._listed.claims.get(name.lower(), ())
        return any(c.name == name and not _is_deleted(c.source, self._vault) for c in claims)

    def why_missing(self, name: str) -> Hold | None:
        """Return the hold that explains why no tree gives a secret of this name; or None."""
        trees = [tree for tree in self._trees if tree.could_produce_name(name)]
        of_trees = (self.holds.get(tree.name) for tree in trees)
        why = self.holds.get(name) or next(filter(None, of_trees), None)
        if why is None and trees and self._vault.inferred:
            message = "no version of it is mirrored yet"
            why = Hold(secret=name, reason=Reason.LOOKING_AGAIN, message=message, waits=True)
        return why


def expand_trees(configured: Desired, world: World, requested: Collection[str]) -> ExpandedTrees:
    """Turn the KV paths of all configured trees into secrets, as far as they are needed.

    Args:
        requested: The secret names that services request by label, or that await adoption.
    """
    trees = configured.trees
    if not trees:
        return ExpandedTrees((), {}, _index_paths_by_secret_name(()), (), world.vault)
    listed = _index_paths_by_secret_name(
        tuple((tree, _listed_paths_of(tree, world.vault)) for tree in trees)
    )
    resolver = _NameResolver(
        configured=configured,
        swarm=world.swarm,
        vault=world.vault,
        listed=listed,
        entries={secret.name.lower() for secret in configured.secrets},
        sources={secret.source for secret in configured.secrets},
        files={name.lower() for secret in configured.secrets for name in secret.names.values()}
        | mirrored_fields(configured.instance, world.swarm).keys(),
        aliases={name.lower() for secret in configured.secrets for _, name in secret.aliases},
    )
    needed = _spellings_by_lower_name((*requested, *resolver.names_in_use()))
    kept = _spellings_by_lower_name(resolver.names_kept_without_service())
    of_entries = (resolver.entries | resolver.files | resolver.aliases) & listed.claims.keys()
    holds = _tree_holds(trees, listed, world.vault)
    secrets: list[DesiredSecret] = []
    watched: list[Source] = []
    for lower in sorted(
        {*needed, *kept, *listed.always_mirrored, *listed.invalid_or_contested, *of_entries}
    ):
        secret, hold = resolver.assign_name(lower, needed.get(lower, set()), kept.get(lower, set()))
        if secret:
            secrets.append(secret)
        if hold:
            holds[hold.secret] = hold
            watched += hold.refused
        watched += resolver.deleted_paths(lower)
    return ExpandedTrees(tuple(secrets), holds, listed, trees, world.vault, watched=tuple(watched))


def _name_of_path(version: SecretVersion) -> str:
    """Return the name that a tree or an entry gives to the path of a version."""
    return version.field_of or version.secret


def _spellings_by_lower_name(names: Iterable[str]) -> Mapping[str, set[str]]:
    spellings: defaultdict[str, set[str]] = defaultdict(set)
    for name in names:
        spellings[name.lower()].add(name)
    return spellings


def _is_deleted(path: Source, vault: VaultView) -> bool:
    """Return whether a listed path is known to have no value: it is deleted, destroyed or empty."""
    document = vault.result_for(path)
    if isinstance(document, Unreadable):
        return False
    _, current = path.current(document, vault.as_of)
    return current is not None and not isinstance(current, Identity)


def is_about_empty_tree(name: str, reason: Reason) -> bool:
    """Return whether a hold or a row of the status only says that a tree's folder is empty."""
    return reason == Reason.PATH_MISSING and PATH_PLACEHOLDER in name


def holds_and_warnings(unmet: Iterable[Hold]) -> tuple[tuple[Hold, ...], tuple[Hold, ...]]:
    """Split the problems of trees and labels into holds, and the warnings about empty folders."""
    holds, warnings = [], []
    for hold in unmet:
        if is_about_empty_tree(hold.secret, hold.reason):
            warnings.append(replace(hold, steps=(_WRITE_FIRST_SECRET,)))
        else:
            holds.append(hold)
    return tuple(holds), tuple(warnings)


_WRITE_FIRST_SECRET = Step("write the folder's first secret", by=Owner.WRITER)
_FORGET_FORMER_PATH = Step(
    "free the name", Command("forget"), when="no stack names it for the deleted path's value"
)


def tree_that_provides_secret(name: str, source: Source, trees: Iterable[Tree]) -> Tree | None:
    """Return the first tree that turns a KV path, or a field of it, into the secret ``name``."""
    for tree in trees:
        path = tree.folder.path_of(source)
        if path is None or not tree.includes(path):
            continue
        is_field = tree.content.every_field and name.startswith(f"{tree.name_of(path)}_")
        if is_field or tree.name_of(path) == name:
            return tree
    return None


@dataclass(frozen=True, kw_only=True, slots=True)
class _NameResolver:
    """Decides which of the trees' KV paths gets each secret name, since several may map to one.

    Attributes:
        entries: The names of the entries below ``secrets`` in the configuration, in lower case.
        sources: The sources of those entries.
        files: The Docker names of the entries' files and of mirrored fields, without ``_vN``, in
            lower case.
        aliases: The names of the entries' aliases, in lower case.
    """

    configured: Desired
    swarm: SwarmView
    vault: VaultView
    listed: _TreeListing
    entries: set[str]
    sources: set[Source]
    files: set[str]
    aliases: set[str]

    def names_in_use(self) -> Iterator[str]:
        """Return the names of the secrets in use that are not configured below ``secrets``."""
        return map(_name_of_path, self._versions_of_trees(self.swarm.services_by_secret))

    def names_kept_without_service(self) -> Iterator[str]:
        """Yield the names of the trees' secrets that stay mirrored even if no service uses them.

        These are normally the secrets with an alias. A tree with ``mirror: always`` also keeps all
        its mirrored secrets while Vault cannot list it fully, or while it exceeds ``max_secrets``.

        A name is left out once its path is known to be gone, or after `forget`.
        """
        for tree in self.configured.trees:
            unlisted = self._folders_with_unknown_paths(tree)
            keeps_all = tree.mirror_all and unlisted
            ids = self.swarm.version_by_id if keeps_all else self.swarm.version_ids_held_by_aliases
            for version in self._versions_of_trees(ids):
                name, source = _name_of_path(version), version.identity.source
                path = tree.folder.path_of(source)
                by_leader = self.vault.unusable.get(version.secret)
                is_gone = by_leader is not None and by_leader.reason == Reason.UNMAPPED
                if (
                    path is None
                    or is_gone
                    or self.swarm.pending_request(RequestCommand.FORGET, version.secret)
                ):
                    continue
                claims = self.listed.claims.get(name.lower(), ())
                if path.startswith(unlisted) or any(claim.source == source for claim in claims):
                    yield name

    def _versions_of_trees(self, ids: Iterable[str]) -> Iterator[SecretVersion]:
        """Yield this instance's versions with these ids, except those of entries."""
        for version in self.swarm.versions_among(ids):
            is_ours = version.instance == self.configured.instance
            if is_ours and _name_of_path(version).lower() not in self.entries:
                yield version

    def _folders_with_unknown_paths(self, tree: Tree) -> tuple[str, ...]:
        """Return the folders of a tree whose paths are not fully known; "" is the whole tree.

        Either Vault could not list them, or the tree has more paths than ``max_secrets``.
        """
        listing = self.vault.result_for(tree.folder)
        if isinstance(listing, PathList) and not _exceeds_max_secrets(tree, self.listed.counts):
            return listing.denied
        if isinstance(listing, Unreadable) and listing.reason == Reason.PATH_MISSING:
            return ()  # Vault has no empty folders, so the last path was deleted
        return ("",)

    def deleted_paths(self, lower: str) -> list[Source]:
        """Return the listed paths that would get a name, but are known to have no value."""
        paths = (claim.source for claim in self.listed.claims.get(lower, ()))
        return [path for path in paths if _is_deleted(path, self.vault)]

    def assign_name(
        self, lower: str, needed: set[str], kept: set[str]
    ) -> tuple[DesiredSecret | None, Hold | None]:
        """Decide which KV path gets a secret name, if any.

        Return the secret of that path, and a hold for the paths that would have the same name but
        cannot get it. Either may be None.

        Args:
            lower: The name in lower case.
            needed: The spellings of the name that are requested or in use, such as `DB` and `db`.
            kept: Its spellings from ``names_kept_without_service``.
        """
        listed = [c for c in self.listed.claims.get(lower, ()) if c.source not in self.sources]
        deleted = self.deleted_paths(lower)
        present = [claim for claim in listed if claim.source not in deleted]
        spellings = (*sorted(needed), *sorted(kept), *sorted(claim.name for claim in present))
        # A mirrored path keeps its name although it is gone (I9): stack files may still name it.
        mirrored = self._path_already_mirrored_as(dict.fromkeys(spellings))
        # A deleted path that a service asks for becomes a secret, whose hold says so.
        requested = (claim for claim in listed if claim.name in needed)
        chosen = mirrored or next(chain(present, requested), None)
        if chosen is None:
            return None, None

        is_needed = chosen.name in needed
        is_allowed, hold = self._judge_rivals(
            chosen, present, is_mirrored=mirrored is not None, is_needed=is_needed
        )
        is_full = _exceeds_max_secrets(chosen.tree, self.listed.counts)
        if not is_allowed or (is_full and mirrored is None):
            return None, hold  # a tree with too many paths begins no new one
        if is_needed or self._is_mirrored_without_service(chosen, present, kept):
            return chosen.tree.secret(chosen.name, chosen.source), hold
        return None, hold  # an unneeded path is not read

    def _is_mirrored_without_service(
        self, path: _PathWithSecretName, present: Sequence[_PathWithSecretName], kept: set[str]
    ) -> bool:
        if path.name in kept:
            return not _is_deleted(path.source, self.vault)
        is_full = _exceeds_max_secrets(path.tree, self.listed.counts)
        return path.tree.mirror_all and path in present and not is_full

    def _judge_rivals(
        self,
        chosen: _PathWithSecretName,
        present: Sequence[_PathWithSecretName],
        *,
        is_mirrored: bool,
        is_needed: bool,
    ) -> tuple[bool, Hold | None]:
        """Return whether ``chosen`` may have its name, and the hold for the paths that may not.

        Args:
            present: The paths that would get the name, and are not deleted.
        """
        others = [claim for claim in present if claim != chosen]
        is_left_over = chosen not in present and not is_needed
        is_contested = bool(others) and not is_mirrored
        if why := self._why_name_is_unavailable(chosen, is_contested=is_contested):
            return False, _name_clash_hold(others if is_left_over else [chosen, *others], why)
        hold = _name_clash_hold(others, f"which has versions of {chosen.source}")
        if hold and is_left_over and hold.secret == chosen.name:
            hold = replace(hold, steps=(*USUAL_STEPS[Reason.NAME_CLASH], _FORGET_FORMER_PATH))
        return True, hold

    def _why_name_is_unavailable(self, chosen: _PathWithSecretName, *, is_contested: bool) -> str:
        """Return why the KV path ``chosen`` cannot get its secret name; empty if it can.

        The text is a clause to follow the name, such as "which Docker does not allow".

        Args:
            is_contested: Whether another path has as much right to the name.
        """
        lower = chosen.name.lower()
        if lower in self.entries:
            return "which is listed below `secrets`"
        if lower in self.files:
            return "which is one of the `files` of another secret"
        if lower in self.aliases and chosen.tree.alias:
            return "which is the alias of an entry below `secrets`"
        if not is_valid_name(chosen.name):
            return f"which Docker does not allow ({NAME_RULE})"
        return "and that is one name to Docker" if is_contested else ""

    def _path_already_mirrored_as(self, names: Iterable[str]) -> _PathWithSecretName | None:
        """Return the tree's path that is already mirrored under one of these names; or None."""
        for name in names:
            key = self.configured.instance, name
            for version in (self.swarm.versions_of_fields(*key) or self.swarm.versions_of(*key))[
                :1
            ]:
                source = version.identity.source
                if source in self.sources and name.lower() in self.entries:
                    continue
                tree = tree_that_provides_secret(name, source, self.configured.trees)
                if tree and _name_of_path(version) == name:
                    return _PathWithSecretName(tree, name, source)
        return None


def _name_clash_hold(claims: Sequence[_PathWithSecretName], why: str) -> Hold | None:
    """Return the hold for paths that do not get their name; None if there are no such paths."""
    if not claims:
        return None
    sources = " and ".join(str(claim.source) for claim in claims[:3])
    more = f" and {len(claims) - 3} more" if len(claims) > 3 else ""  # noqa: PLR2004 - as above
    name = claims[0].name
    message = (
        f"{sources}{more} would be {name}, {why}; leave it out with `exclude`, or list it below"
        " `secrets` under another name"
    )
    refused = tuple(claim.source for claim in claims)
    return Hold(secret=name, reason=Reason.NAME_CLASH, message=message, refused=refused)


# --- listings -------------------------------------------------------------------------------------


def _listed_paths_of(tree: Tree, vault: VaultView) -> tuple[str, ...]:
    listing = vault.result_for(tree.folder)
    return listing.paths if isinstance(listing, PathList) else ()


def _exceeds_max_secrets(tree: Tree, counts: Mapping[Tree, int]) -> bool:
    """Return whether a tree has more paths than ``max_secrets``."""
    return counts[tree] > tree.max_secrets


@lru_cache(maxsize=8)
def _index_paths_by_secret_name(lists: tuple[tuple[Tree, tuple[str, ...]], ...]) -> _TreeListing:
    """Index the trees' KV paths by the secret name that each would get.

    The result is cached, since the paths rarely change between cycles.
    """
    claims: defaultdict[str, dict[tuple[str, Source], _PathWithSecretName]] = defaultdict(dict)
    counts: dict[Tree, int] = {}
    for tree, paths in lists:
        included = [path for path in paths if tree.includes(path)]
        counts[tree] = len(included)
        for path in included:
            claim = _PathWithSecretName(tree, tree.name_of(path), tree.folder.below(path))
            claims[claim.name.lower()].setdefault((claim.name, claim.source), claim)
    by_name = {lower: tuple(rivals.values()) for lower, rivals in claims.items()}
    within_limit = {
        lower: rivals
        for lower, rivals in by_name.items()
        if not all(_exceeds_max_secrets(claim.tree, counts) for claim in rivals)
    }
    odd = (
        lower
        for lower, rivals in within_limit.items()
        if len(rivals) > 1 or not is_valid_name(lower)
    )
    always = (lower for lower, rivals in within_limit.items() for c in rivals if c.tree.mirror_all)
    return _TreeListing(by_name, frozenset(odd), frozenset(always), counts)


def _tree_holds(trees: Sequence[Tree], listed: _TreeListing, vault: VaultView) -> dict[str, Hold]:
    """Return a hold for each tree that cannot be fully listed or is too large, by name pattern."""
    if vault.inferred:
        # A command that does not query Vault takes the holds that the leader has published.
        return {
            name: Hold(secret=name, reason=why.reason, message=why.message)
            for name, why in vault.unmet.items()
            if why.reason != Reason.UNMAPPED
        }
    holds = (
        _hold_if_tree_is_unlistable_or_too_large(
            tree, vault.result_for(tree.folder), listed.counts[tree]
        )
        for tree in trees
    )
    # Trees may share a pattern, and one's empty folder must not hide another's hold.
    warnings_first = sorted(
        filter(None, holds), key=lambda hold: not is_about_empty_tree(hold.secret, hold.reason)
    )
    return {hold.secret: hold for hold in warnings_first}


def _hold_if_tree_is_unlistable_or_too_large(
    tree: Tree, listing: Document | Unreadable, count: int
) -> Hold | None:
    if isinstance(listing, Unreadable):
        return _hold_for_whole_tree(
            tree, listing.reason, listing.message, waits=listing == NOT_READ_YET
        )
    if not isinstance(listing, PathList):
        return None
    if count > tree.max_secrets:
        message = (
            f"{count} paths below {tree.folder} are more than `max_secrets: {tree.max_secrets}`, so"
            " nothing new is mirrored: narrow `prefix`, `include` or `exclude`, or raise it"
        )
        return _hold_for_whole_tree(tree, Reason.TOO_MANY_SECRETS, message)
    if listing.denied:
        folders = ", ".join(f"{tree.folder}{folder}" for folder in listing.denied[:3])
        message = f"the bridge's token may not list {folders}, so nothing in it is found"
        return _hold_for_whole_tree(tree, Reason.PERMISSION_DENIED, message)
    return None


def _hold_for_whole_tree(tree: Tree, reason: Reason, message: str, *, waits: bool = False) -> Hold:
    return Hold(secret=tree.name, reason=reason, message=message, waits=waits)

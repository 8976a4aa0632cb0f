"""Writes the shell script that sets up Vault for a configuration: `vault-bridge policy --commands`.

Without `--force`, the script stops if an existing role has only other policies. The role may belong
to another bridge, which would lose its rights at its next login.
"""

import json
from collections.abc import Iterator, Sequence

from bridge import encode
from bridge.keys.durations import duration
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.settings import (
    VaultSettings,
)
from bridge.model.vault.policy_rule import Rule
from bridge.report.policy.hcl import InexpressiblePolicy, VaultWrite
from bridge.report.policy.rules import (
    READER_TITLE,
    credential_issuing_rules,
    custody_policy_name,
    custody_token_role_write,
    enable_approle_commands,
    login_command,
    login_role_path,
    login_role_write,
    namespace_commands,
    policies,
    reader_policies,
)

_BIND = """\
# If the bridge's nodes have fixed addresses, restrict the login to them: add
# secret_id_bound_cidrs=10.0.0.0/24 token_bound_cidrs=10.0.0.0/24 to the next command."""

_SPLIT = (
    "The policy has several parts, and a token gets its policies at login. If the number of parts"
    " has changed, restart the bridge; with a token file, put the new token there."
)

_GUARD = """\
# Stop if one of the roles already exists with other policies: it may belong to another bridge.
# Run this script with `--force` to overwrite it anyway.
check_role() {
  has=$(vault read -field="$2" "$1" 2>/dev/null | tr -cs 'A-Za-z0-9_.-' ' ')
  case " $has " in "  " | *" $3 "*) return 0 ;; esac
  echo "$1 is there already, with the policies: $has" >&2
  echo "Nothing was written. If it is this bridge's, set vault.policy to its policy's name." >&2
  echo "If it is another bridge's, configure another role name, or leave the name out." >&2
  exit 3
}"""

_CHECKED = """\
# A control group holds a write in place of carrying it out, and `vault` then exits with 0. It
# answers with a wrapping token, or without a `ttl` with a success. So each write is read back.
in_table() { VAULT_FORMAT=table BAO_FORMAT=table "$@"; }
stop() {
  echo "$1" >&2
  echo "Run this script again with a token whose policy has no control_group." >&2
  exit 3
}
checked() {  # checked vault write PATH FIELD...
  path=$3 policy=''
  [ "$4" != policy=- ] || policy=$(cat)
  answer=$(printf '%s\\n' "$policy" | in_table "$@")
  case $answer in *wrapping_token*)
    stop "A control group holds the write to $path, so it was not carried out." ;;
  esac
}
is_stored() {
  if [ -n "$policy" ]; then
    stored=$(in_table vault read -field=policy "$path" 2>/dev/null) || return 1
    [ "${stored:-$policy}" = "$policy" ]
    return
  fi
  stored=$(vault read -format=json "$path" 2>/dev/null) || return 1
  stored=$(printf %s "$stored" | tr -d ' \\n')
  for field; do
    case $stored in '' | *"$field,"* | *"$field}"*) ;; *) return 1 ;; esac
  done
}
read_back() {  # read_back [FIELD_AS_JSON...]
  # A standby may lag behind.
  if is_stored "$@" || { sleep 2 && is_stored "$@"; }; then
    [ -z "$answer" ] || printf '%s\\n' "$answer"
  elif vault read "$path" 2>&1 | grep -q '^Code: 403'; then
    echo "Warning: $path was sent, but your token may not read it back." \\
      "If a control group holds that write, Vault lacks it: see vault-bridge check." >&2
  else
    stop "Vault does not show what was sent. Probably a control group holds the write to $path."
  fi
}"""

_READER = f"""\
# The bridge works without the reader's policy. So where Vault does not let you write that one, the
# script prints the command for somebody else, and succeeds.
pass_on() {{
  echo "$1 Until it is written, wait and list may not see new paths. Pass this command on:" >&2
  echo "  $command" >&2
}}
write_for_readers() {{  # write_for_readers NAME COMMAND
  path=sys/policies/acl/$1 command=$2 policy=$(cat)
  stored=$(in_table vault read -field=policy "$path" 2>/dev/null) || stored=''
  case $stored in
    "$policy") return ;;
    '' | *"{READER_TITLE} $1."*) ;;
    *) pass_on "The policy $1 is kept, since somebody wrote it by hand or for another purpose."
       return ;;
  esac
  if ! answer=$(printf '%s\\n' "$policy" | in_table vault write "$path" policy=- 2>&1); then
    case $answer in *'Code: 403'*) ;; *) echo "$answer" >&2; exit 2 ;; esac
    pass_on "The bridge is set up, but your token may not write the policy $1."
  elif is_stored || {{ sleep 2 && is_stored; }}; then
    printf '%s\\n' "$answer"
  else
    pass_on "The bridge is set up, but Vault does not show your token that it has the policy $1."
  fi
}}"""


def setup_script(desired: Desired, vault: VaultSettings, kept: Sequence[Rule] = ()) -> str:
    """Return a shell script that sets up Vault for the bridge, to be reviewed and then run.

    The script contains the text of the policies, so that exactly the reviewed text is written. If
    the bridge logs in with AppRole, the script enables that auth method where it is missing, but
    creates no secret id. Raises ``InexpressiblePolicy``.
    """
    by_name = policies(desired, vault, kept)
    for_readers = reader_policies(desired, vault)
    # For each role that the script writes: its field that lists policies, and the one it must list.
    roles = {}
    has_custody = vault.custody and credential_issuing_rules(desired)
    if has_custody:
        roles[custody_token_role_write(vault).path] = (
            f"allowed_policies {custody_policy_name(vault)}"
        )
    if login_role_path(vault):
        roles[login_role_path(vault)] = f"token_policies {vault.policy}"
    for path in roles:
        if path != encode.line(path):  # quoting would be safe, but could mislead a reviewer
            raise InexpressiblePolicy(
                f"the role {encode.line(path)} has a control character in its name",
                hint="correct `vault.auth.role` or `vault.custody.token_role`",
            )
    lines = [
        "# Review these commands, then run them with `sh` as a Vault administrator.",
        f"# For the instance {desired.instance} they write",
        *(f"#   the policy {name}" for name in by_name | for_readers),
        *(encode.comment(f"  the role {path}") for path in roles),
        "set -eu",
        *namespace_commands(vault),
    ]
    if roles:
        checks = (f"  check_role {encode.shell(path)} {policy}" for path, policy in roles.items())
        lines += ["", _GUARD, 'if [ "${1-}" != --force ]; then', *checks, "fi"]
    lines += ["", _CHECKED]
    if has_custody:
        lines += ["", *_checked_role_write(custody_token_role_write(vault))]
    for name, hcl in by_name.items():
        lines += ["", f"checked vault write sys/policies/acl/{name} policy=- <<'HCL'", f"{hcl}HCL"]
        lines.append("read_back")
    lines += _login_setup_lines(desired, vault, kept)
    if by_name.keys() - {vault.policy, custody_policy_name(vault)}:
        lines += ["", f"echo {encode.shell(_SPLIT)} >&2"]
    if for_readers:
        lines += ["", _READER, *_reader_writes(for_readers, vault.namespace)]
    return "\n".join(lines) + "\n"


def _reader_writes(hcl_by_name: dict[str, str], namespace: str | None) -> Iterator[str]:
    """Yield the commands that write each part of the reader's policy, or pass it on."""
    options = [f"-namespace={namespace}"] if namespace else []
    for number, (name, hcl) in enumerate(hcl_by_name.items(), 1):
        part = f" --part {number}" if len(hcl_by_name) > 1 else ""
        write = encode.shell("vault", "policy", "write", *options, name, "-")
        command = f"vault-bridge policy --reader{part} | {write}"
        yield f"\n{encode.shell('write_for_readers', name, command)} <<'HCL'\n{hcl}HCL"


def _checked_role_write(write: VaultWrite) -> tuple[str, str]:
    """Return the commands that write a role, and read it back.

    Fields that the administrator fills in, such as a JWT's audience, are not compared.
    """
    expected: dict[str, object] = {}
    for key, value in write.fields:
        if key.endswith("_policies"):
            expected[key] = value.split(",")
        elif key.endswith(("_ttl", "_period")):
            expected[key] = int(duration(value))
        elif value == "true":
            expected[key] = True
        elif key == "token_type":
            expected[key] = value
    fields = (
        f'"{key}":{json.dumps(value, separators=(",", ":"))}' for key, value in expected.items()
    )
    return f"checked {write.command}", encode.shell("read_back", *fields)


def _login_setup_lines(desired: Desired, vault: VaultSettings, kept: Sequence[Rule]) -> list[str]:
    """Return the commands for the role that the bridge logs in as."""
    role = login_role_path(vault)
    if not role:
        return ["", login_command(desired, vault, kept)]
    writing = ["", _BIND, *_checked_role_write(login_role_write(desired, vault, kept))]
    if not vault.auth.secret_id:
        return writing
    return [
        "",
        "# Enable AppRole, unless Vault has it already.",
        *enable_approle_commands(vault),
        *writing,
        "",
        "# Then put the role id and a secret id into the bridge's files or Docker secrets:",
        encode.comment(f"  vault read -field=role_id {encode.shell(f'{role}/role-id')}"),
        encode.comment(f"  vault write -f -field=secret_id {encode.shell(f'{role}/secret-id')}"),
    ]

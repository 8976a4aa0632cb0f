#!/bin/sh
# Returns the @kind@ database @database@, at @address@, to a static user.
# Review it, then run it with `vault` and the database's client logged in as administrators.
#
#   password=$(sh FILE)       step 1: create @static@, and print only its password
#   sh FILE --remove-access   step 2: remove Vault's access; refused while the role has leases
#
# `--new-password` repeats step 1 if the password is lost. The former one stops working.
@include common.sh@

@include leave_steps.sh@

check_nothing_needs_vault() {
  [ -n "$static_user" ] || refuse "@static@ does not exist: first run the script without an option."
  [ -z "$details" ] || allows_only_this_role ||
    refuse "$mount/config/$name allows other roles too." \
      "Once nobody uses them: vault write $mount/config/$name allowed_roles=$name"
  leases=$(leases_of "$name")
  [ -z "$leases" ] || refuse "The role still has leases:" "$leases" \
    "Move the application to @static@, and remove the secret from the bridge. For leases that remain:" \
    "  vault lease revoke -sync -prefix $mount/creds/$name/"
}

delete_from_vault() {
  vault delete "$mount/roles/$name" >/dev/null
  vault delete "$mount/config/$name" >/dev/null
}

main() {
  case $* in
    '' | --new-password | --remove-access) ;;
    *) echo "Usage: sh FILE [--new-password | --remove-access]" >&2; exit 2 ;;
  esac
  read_vault
  refuse_what_others_own
  [ -z "$details" ] || has_this_address ||
    refuse "$mount/config/$name has another address than @address@: correct --address or --mount."
  static_user=$(find_user '@static@')

  if [ "$*" = --remove-access ]; then
    check_nothing_needs_vault
    if [ -z "$details" ]; then
      # Without the connection, nothing shows that this is the Vault which uses the account.
      admin_user=$(find_user '@admin@')
      [ -z "$admin_user" ] || refuse "This Vault has no $mount/config/$name, but @admin@ exists." \
        "Correct VAULT_ADDR or --mount. If no Vault uses that account, drop it yourself."
      echo "There is neither $mount/config/$name nor @admin@." >&2
      warn_of_definers >&2
      return
    fi
    step "drop Vault's account" drop_admin
    step "delete the role and the connection in $mount/" delete_from_vault
    echo "Vault creates no more users with $mount/roles/$name. @static@ keeps its password and its rights." >&2
    warn_of_definers >&2
    return
  fi

  [ -n "$details$static_user" ] ||
    refuse "This Vault has no $mount/config/$name: correct VAULT_ADDR, --name or --mount."
  [ -z "$static_user" ] || [ "$*" = --new-password ] ||
    refuse "@static@ exists, and may be in use. To replace its password, add --new-password."
  make_password
  step "set up the user @static@, and print its password" create_static_user
  printf '%s\n' "$password"
  echo "Move the application to @static@. Then run the script with --remove-access." >&2
}

main "$@" </dev/null

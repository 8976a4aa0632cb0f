set -ef  # exports the secrets that are named in $0, and starts the command
case ${1-} in '' | - | *=*)  # `env` would print all variables
  echo 'No program follows the names of the secrets: set `command`' >&2
  exit 2 ;;
esac
case $1 in */*) ;; *)  # a static busybox would prefer its own program of that name
  IFS=:
  for _dir in $PATH; do
    [ -f "$_dir/$1" ] && [ -x "$_dir/$1" ] || continue
    _program=$_dir/$1 && shift && set -- "$_program" "$@" && break
  done
  unset IFS ;;
esac
for _name in $0; do
  _value=$(cat "/run/secrets/$_name" && echo .)
  case $_name in
    [0-9]* | *[.-]*) set -- "$_name=${_value%.}" "$@" ;;
    *) export "$_name=${_value%.}" ;;
  esac
done
_all=$(tr ' \t\n\0' '\1\2\3 ' </proc/$$/environ)
for _each in $_all; do  # some shells drop variables such as discovery.type
  case ${_each%%=*} in [0-9]* | *[!A-Za-z0-9_]*)
    _value=$(printf %s. "$_each" | tr '\1\2\3' ' \t\n')
    set -- "${_value%.}" "$@" ;;
  esac
done
exec env -- "$@"

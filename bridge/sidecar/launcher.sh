#!/bin/sh
# Runs vault-bridge from its image, on a swarm manager. image/install.sh or `vault-bridge init` wrote
# this file, and `vault-bridge deploy` keeps it up to date. It works through a link in your PATH.
set -eu
folder=@folder@
config=@config@
stack_file=@stack_file@
stack=@stack@
last_image=@image@

fail() { echo "Error: $2" >&2; exit "$1"; }
finish() {  # exits with the command's code; Docker's own codes become documented ones
  case $1 in
    125) docker image inspect "$image" >/dev/null 2>&1 ||
           fail 4 "$image is not on this machine, and could not be pulled: build or pull it, or use \`deploy --image IMAGE\`"
         fail 4 "Docker did not start the command, for the reason above" ;;
    126 | 127) fail 2 "$image is not a vault-bridge image" ;;
    137 | 139) fail 1 "the command was killed" ;;
  esac
  exit "$1"
}
newline='
'
IFS=$newline  # lists have one item on each line
set -f

beside=$(dirname "$(readlink -f "$0")")
[ ! -e "$beside/$stack_file" ] || folder=$beside
command -v docker >/dev/null || fail 4 "docker is not in the PATH"
engine=${DOCKER_HOST:-$(docker context inspect --format '{{.Endpoints.docker.Host}}')} ||
  fail 2 "docker's context cannot be read: see \`docker context ls\`"
socket=${engine#unix://}
remote=''
[ "$socket" != "$engine" ] || remote=yes
[ -n "$remote" ] || [ -w "$socket" ] || fail 4 "cannot use $socket: start Docker, or use \`sudo -E\`, which keeps your VAULT_* variables"
running() { docker ps -q -f status=running -f "label=com.docker.swarm.service.name=$1"; }
bridges() { running "${stack}_bridge"; }
deployed() {
  docker service inspect --format "{{with .Spec.TaskTemplate.ContainerSpec}}$1{{end}}" \
    "${stack}_bridge" 2>/dev/null || true
}

options=''
add() { options="$options$newline$*"; }
pass() { for name; do add -e "$name"; done; }  # by name, to keep values off the command line
variables() { awk -v like="$1" 'BEGIN { for (name in ENVIRON) if (name ~ like) print name }'; }
values() { awk -v like="$1" 'BEGIN { for (name in ENVIRON) if (name ~ like) print ENVIRON[name] }'; }
variables_in() {  # NUL bytes are dropped, so that UTF-16 files match too
  [ ! -f "$1" ] || tr -d '\000' <"$1" | grep -aoE '[$][{]?[A-Za-z_][A-Za-z0-9_]*' | tr -d '${'
}
share() {  # mounts a host path into the container, unless it would hide the image's files
  path=$(realpath -s -- "$1" 2>/dev/null || readlink -f -- "$1") || return 0
  case $path in
    / | /etc | /opt | /run | /usr | /usr/local | /var | /var/run | *:* | *"$newline"*) return ;;
    /dev | /dev/* | /proc* | /sys* | /bin | /lib* | /usr/bin | /usr/lib*) return ;;
    /usr/local/bin | /usr/local/lib* | /opt/vault-bridge | /run/secrets* | *.sock) return ;;
  esac
  [ ! -e "$path" ] || add -v "$path:$path"
}

# A remote engine would mount its own paths in place of this machine's. `render` needs none: it
# reads the deployed configuration, and gets copies of the stack's files.
render_remotely() {
  elsewhere="docker points to $engine, where only \`render\` works: run this on the manager itself"
  [ "${BRIDGE_CONFIG:-$folder/$config}" = "$folder/$config" ] || fail 2 "$elsewhere, or unset BRIDGE_CONFIG"
  work=$(mktemp -d)
  made=''
  trap 'rm -rf "$work"; [ -z "$made" ] || docker rm -fv "$made" >/dev/null 2>&1' EXIT
  trap 'exit 1' INT TERM HUP
  subcommand='' before='' count=0
  for word; do
    shift
    case $before in
      --stack | --instance | --compose-version | --log-level | --log-format) ;;
      *) case $word in
           -c* | --config | --config=* | --own) fail 2 "$word reads files of this machine, and $elsewhere" ;;
           -?*) ;;
           *) if [ -z "$subcommand" ]; then
                subcommand=$word
                [ "$subcommand" = render ] || fail 2 "$elsewhere"
              else
                count=$((count + 1))
                copy=$count/$(basename -- "$word")
                mkdir "$work/$count"
                cat -- "$word" >"$work/$copy" || fail 2 "$word cannot be read"
                pass $(variables_in "$work/$copy")
                word=$copy
              fi ;;
         esac ;;
    esac
    before=$word
    set -- "$@" "$word"
  done
  [ "$subcommand" = render ] || fail 2 "$elsewhere"
  docker version >/dev/null || fail 4 "cannot use $engine"
  image=$(deployed '{{.Image}}')
  [ -n "$image" ] || fail 4 "$engine is not a manager of a swarm with the service ${stack}_bridge"
  # The machine may run several engines, so the usual path is no safe guess.
  socket=$(docker service inspect "${stack}_proxy" --format \
    '{{range .Spec.TaskTemplate.ContainerSpec.Mounts}}{{if eq .Target "/var/run/docker.sock"}}{{.Source}}{{end}}{{end}}') || true
  socket=${ENGINE_SOCKET:-$socket}
  [ -n "$socket" ] || fail 2 "set ENGINE_SOCKET to the path of the engine's socket on the manager"
  # Root can open the socket whichever group owns it, and has no capabilities here.
  made=$(docker create --read-only --no-healthcheck --log-driver none --userns host \
    --security-opt no-new-privileges --security-opt label=disable --network none \
    --user 0:0 --cap-drop ALL -v /files --workdir /files \
    --mount "type=bind,source=$socket,target=/var/run/docker.sock" \
    --mount "type=bind,source=$socket,target=/run/engine/engine.sock" $options \
    -e PATH=/opt/vault-bridge/bin -e TMPDIR=/dev/shm -e "BRIDGE_IMAGE=$image" -e "BRIDGE_STACK=$stack" \
    -e "BRIDGE_CONFIG=$folder/$config" -e "BRIDGE_STACK_CONFIG=$folder/$config" \
    -e "BRIDGE_STACK_FILE=$folder/$stack_file" "$image" "$@") || fail 4 "cannot run $image on $engine"
  docker cp "$work/." "$made:/files" >/dev/null || fail 4 "cannot copy the files to $engine"
  docker start --attach "$made" || finish $?
}
if [ -n "$remote" ]; then
  render_remotely "$@"
  exit
fi

bridge=$(bridges) || fail 4 "the engine at $socket does not answer: start Docker"
bridge=${bridge%%"$newline"*}  # the newest
subcommand='' before='' watch='' patterns='' piped='' copies='' image=${BRIDGE_IMAGE:-}
for word; do
  case $word in --*=*) before=${word%%=*} word=${word#*=} ;; esac
  case $before in
    --image) image=$word ;;
    --admin-token-env) pass "$word" ;;
    --pattern) patterns="$patterns${patterns:+, }'$word'" ;;
    -c | --config) ;;
    --reason | --log-level | --log-format) before=''; continue ;;
    *) case $word in -*) ;; *) subcommand=${subcommand:-$word} ;; esac ;;
  esac
  case $word in
    - | /dev/stdin) add -i; piped=yes ;;
    --copy) copies=yes ;;
    --watch) watch=vault-bridge-watch-$$ ;;
    '' | -*) ;;
    *) share "$(dirname -- "$word")"
       [ "$before" = --out ] || share "$word" ;;
  esac
  before=$word
done
image=${image:-$(deployed '{{.Image}}')}
image=${image:-$last_image}

export BRIDGE_CONFIG="${BRIDGE_CONFIG:-$folder/$config}" BRIDGE_STACK="$stack"
export BRIDGE_STACK_FILE="$folder/$stack_file" BRIDGE_STACK_CONFIG="$folder/$config"
export BRIDGE_OPERATOR="${BRIDGE_OPERATOR:-${SUDO_USER:-$(id -un)}}"
export BRIDGE_HOST="${BRIDGE_HOST:-$(uname -n)}" ENGINE_SOCKET="${ENGINE_SOCKET:-$socket}"
pass $(variables '^(BRIDGE_|COMP_|_VAULT_BRIDGE_)') HAPROXY_IMAGE TERM COLORTERM NO_COLOR COLUMNS
pass $(variables_in "$BRIDGE_STACK_FILE")
for each in "$PWD" "$folder" "$(dirname "$BRIDGE_CONFIG")"; do share "$each"; done
for each in $(deployed '{{range .Mounts}}{{.Source}}:{{.Target}}{{println}}{{end}}'); do
  case $each in
    :* | *:/run/engine | *.sock) ;;
    /*) [ ! -e "${each%%:*}" ] || add -v "$each" ;;
    *) [ -z "$bridge" ] || add -v "$each" ;;
  esac
done
case $options in *:/var/lib/vault-bridge*) ;; *) share /var/lib/vault-bridge ;; esac

if [ "$subcommand:$copies" = adopt:yes ]; then
  subcommand='adopt --copy'
  # The engine's copies of the tasks' secrets are there. Without root, the command uses `cat` in a task.
  containers=$(docker info --format '{{.DockerRootDir}}')/containers
  [ ! -r "$containers" ] || add -v "$containers:$containers:ro"
fi

network=host stand_in=''
case $subcommand in
  check | plan | sync | adopt | notify | status | evidence | deploy)
    [ -n "$piped" ] || stand_in=vault-bridge-command-$$-$(date +%s)  # stdin can be read only once
    [ -z "$bridge" ] || network=container:$bridge ;;  # names resolve as they do for the bridge
  run) fail 2 "the stack runs the bridge: use \`vault-bridge deploy\`" ;;
  health) [ -z "$bridge" ] || exec docker exec "$bridge" vault-bridge "$@" ;;
  init | wait | list | 'adopt --copy')  # these use the operator's own access to Vault
    pass $(variables '^(VAULT_|BAO_|(HTTPS?|NO)_PROXY$|(https?|no)_proxy$)') HOME SUDO_USER
    for each in $(values @vault_files@) "${HOME:-}/.vault-token" "${HOME:-}/.vault" "${HOME:-}/.bao"; do
      share "$each"
    done
    for each in $(values '^(VAULT|BAO)_(AGENT_)?ADDR$' | sort -u); do
      case $each in unix://*) [ ! -S "${each#unix://}" ] || add -v "${each#unix://}:${each#unix://}" ;; esac
    done ;;
  config | render)  # these substitute variables in the stack files that they are given
    [ "$subcommand" = render ] || [ -z "$bridge" ] || network=container:$bridge  # for prechecks
    for word; do
      case $word in
        - | /dev/stdin)  # buffer stdin, because it is read twice
          input=$(mktemp)
          cat >"$input"
          pass $(variables_in "$input")
          exec <"$input"
          rm "$input" ;;
        *) pass $(variables_in "$word") ;;
      esac
    done ;;
esac
guards_volume() {  # prints nothing unless the deployed stack has the guard
  found=$(docker service inspect "${stack}_proxy" --format '{{if index .Spec.Labels "vault-bridge-guard"}}
    {{- range .Spec.TaskTemplate.ContainerSpec.Mounts}}{{if eq .Target "/run/engine"}}{{.Source}}{{end}}{{end}}
    {{- end}}' 2>&1) || case $found in
      *[Nn]"o such service"*) found='' ;;
      *) fail 4 "cannot see whether the stack has a guard: $found" ;;
    esac
  echo "$found"
}
bridges_engine="$socket:/run/engine/engine.sock"
case $subcommand:$* in
  sync:*)  # use the guard: `sync` runs stored requests, which a compromised bridge could write
    volume=$(guards_volume)
    if [ -n "$volume" ]; then
      running "${stack}_proxy" | grep -q . ||
        fail 4 "\`sync\` needs the guard, and none runs on this manager: see \`docker service ps ${stack}_proxy\`"
      bridges_engine="$volume:/run/engine:ro"
      add --group-add 65532
    fi ;;
  adopt:*--pattern*)
    volume=$(guards_volume)
    [ -z "$volume" ] || fail 2 "the guard adopts only configured names. Add this to the secret's entry below \`secrets\`, and repeat \`adopt\` without --pattern:
    adopt_names: [$patterns]" ;;
esac
if [ -t 0 ] && [ -t 1 ] && [ -t 2 ]; then add -i -t; fi
if [ -n "$watch" ]; then  # Docker would leave the container running after the terminal closes
  add --name "$watch"
  (trap '' HUP INT TERM; { while kill -0 $$; do sleep 1; done; docker kill "$watch"; } &) >/dev/null 2>&1
fi

# Docker's client runs in the background, because a shell defers traps during a foreground command.
forward() {
  kill -s "$1" "${!:-}" 2>/dev/null || exit 1
  wait $! || exit $?
  [ "$subcommand" != deploy ] || exit 1  # the remaining steps of the deploy did not run
  exit 0
}
for signal in INT TERM HUP; do trap "forward $signal" "$signal"; done
work='' has_stand_in=''
clean_up() {
  [ -z "$work" ] || rm -rf "$work"
  [ -n "$has_stand_in" ] || return 0
  docker service rm "$stand_in" >/dev/null || return 0
  for _ in 1 2 3; do  # it may have a network of its own, which is in use for another moment
    docker network inspect "$stand_in" >/dev/null 2>&1 || break
    ! docker network rm "$stand_in" >/dev/null 2>&1 || break
    sleep 1
  done
}
trap clean_up EXIT
exec 3<&0
container() {
  docker run --rm --read-only --no-healthcheck --log-driver none --userns host \
    --security-opt no-new-privileges --security-opt label=disable --network "$network" \
    --user "$(id -u):$(id -g)" --group-add "$(stat -Lc %g "$socket")" --workdir "$PWD" \
    -v "$socket:/var/run/docker.sock" -v "$bridges_engine" \
    --tmpfs "/run/secrets:uid=$(id -u)" $options \
    -e "BRIDGE_NETWORK_MODE=$network" -e "BRIDGE_STAND_IN=$stand_in" \
    -e PATH=/opt/vault-bridge/bin -e TMPDIR=/dev/shm -e "BRIDGE_IMAGE=$image" "$image" "$@" <&3 &
  wait $!
}
launch() {
  container "$@" && return
  code=$?
  if [ "$code:$has_stand_in" = 75: ]; then
    # No bridge here has the networks that the command needs, so it has started a task that does.
    has_stand_in=yes
    network=container:$(running "$stand_in") || finish 125
  elif [ "$code:$network" = "125:container:$bridge" ] && ! bridges | grep -q "$bridge"; then
    network=host  # the command never started, since Swarm has just stopped that bridge
  else
    finish "$code"
  fi
  launch "$@"
}
if [ "$subcommand" != deploy ]; then
  launch "$@"
  exit
fi

# The image has no docker command, so a deploy has three steps: prepare, deploy, wait.
work=$(mktemp -d)
add -v "$work:$work" -e "BRIDGE_DEPLOY_FOLDER=$work" -e BRIDGE_PULLED
# The containerd image store lists an image's id as its digest, pushed or not. Only a pull, with the
# operator's login, shows whether a registry has it.
ask_registry() {
  export BRIDGE_PULLED=''
  case $image in *@*) return ;; */*) ;; *) return ;; esac
  docker image inspect "$image" >/dev/null 2>&1 || docker pull "$image" >&2 || finish 125
  id=$(docker image inspect --format '{{.Id}}' "$image") || finish 125
  case $(docker image inspect --format '{{.RepoDigests}}' "$image") in
    *"@$id"*) ! docker pull "$image@$id" >/dev/null 2>&1 || BRIDGE_PULLED=$image@$id ;;
  esac
}
ask_registry
launch "$@"
if [ -e "$work/image" ]; then  # the stack file names another image: let that one prepare
  image=$(cat "$work/image")
  ask_registry
  launch "$@"
fi
[ -e "$work/deploy.sh" ] || exit 0
detach=$(docker stack deploy --help | grep -om1 -e --detach || true)  # newer clients ask for it
sh "$work/deploy.sh" $detach >&2 || fail 2 "\`docker stack deploy\` failed: correct $BRIDGE_STACK_FILE"
network=none
launch "$@"

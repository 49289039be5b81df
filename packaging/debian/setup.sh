# These steps change no user, secret or configuration that already exists.
config=/etc/robustmq/robust-server.toml
secret=/etc/robustmq/grpc.secret

create_user() {
  getent group robustmq >/dev/null || groupadd --system robustmq
  getent passwd robustmq >/dev/null ||
    useradd --system --gid robustmq --no-create-home --home-dir /var/lib/robustmq --shell /usr/sbin/nologin robustmq
  [ -d /var/lib/robustmq ] || install -d -m 750 -o robustmq -g robustmq /var/lib/robustmq
}

# Writes standard input to a file that only root and the service can read. A power loss cannot leave it empty.
create_file() {
  install -D -m 640 -g robustmq /dev/null "$1.new"
  cat >"$1.new"
  sync "$1.new"
  mv "$1.new" "$1"
  sync /etc/robustmq /etc
}

# A server that has already run gets no file, because its scripts may run commands without --config. It generates its
# own secret, which such commands find.
create_secret() {
  if [ -e "$config" ] && [ -e /var/lib/robustmq/identity.json ]; then return; fi
  [ -e "$secret" ] || od -An -v -N32 -tx1 /dev/urandom | tr -d ' \n' | create_file "$secret"
}

create_config() {
  [ -e "$config" ] || create_file "$config"
}

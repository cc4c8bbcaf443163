#!/bin/sh
# confine_wordpress.sh COMMAND...: runs the command with ./etc/wordpress in place of /etc/wordpress, from which
# Debian's WordPress reads its settings. Apache and MariaDB do not serve as root, so the command sees its user as 1000.
exec unshare --map-root-user --mount sh -ec '
  mount --bind etc/wordpress /etc/wordpress
  exec unshare --map-user=1000 --map-group=1000 "$@"' sh "$@"

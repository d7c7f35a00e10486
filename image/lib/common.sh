# What all steps share. Sourced by `build`.

# Everything that was built, outside the repository.
CACHE=${IMAGE_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/posthouse/image}
VERSION=${IMAGE_VERSION:-$(sed -n 's/^version = "\(.*\)"/\1/p' "$REPO/Cargo.toml" | head -n 1)}
OUT=${IMAGE_OUT:-$CACHE/$VERSION}
# For tests: the program without optimisation, which they have anyway, and quick compression.
DEBUG=${IMAGE_DEBUG:-}
SUITE=trixie

# The time that all files get: that of the commit, or of the build for a release.
EPOCH=${IMAGE_EPOCH:-$(git -C "$REPO" log -1 --format=%ct 2>/dev/null || echo 1790000000)}
# Without this the tools would look at the clock.
export TZ=UTC LC_ALL=C

# How much the root is compressed: a release once and well.
LEVEL=15
[ -z "$DEBUG" ] || LEVEL=3

# Fixed names of partitions and file systems: two builds of one commit are equal.
UUID_DISK=8f2f6c50-54a5-4d61-9c1a-6f3e5a0d7a01
UUID_BIOS=8f2f6c50-54a5-4d61-9c1a-6f3e5a0d7a02
UUID_ESP=8f2f6c50-54a5-4d61-9c1a-6f3e5a0d7a03
UUID_ROOT=8f2f6c50-54a5-4d61-9c1a-6f3e5a0d7a04
UUID_VERITY=8f2f6c50-54a5-4d61-9c1a-6f3e5a0d7a05

step() { echo "[$SECONDS s] $1"; }
die() { echo "image: $1" >&2; exit 1; }

# A salt for the hash tree that depends on the version only.
salt() { printf 'posthouse %s' "$VERSION" | sha256sum | cut -c1-64; }

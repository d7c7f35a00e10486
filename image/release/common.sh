# shellcheck shell=bash
# The settings, checks and signatures that the release scripts share. docs/releasing.md describes their use.
IMAGE=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
REPO=$(dirname "$IMAGE")
# shellcheck source=image/lib/common.sh
. "$IMAGE/lib/common.sh"
# shellcheck source=image/lib/keys.sh
. "$IMAGE/lib/keys.sh"

KEY=${IMAGE_SIGNING_KEY:-}
INDEX=${RELEASE_DIR:-}/releases.index
# The lifetime of the signatures on the release index and the apt repository.
VALID_DAYS=90
# The folder of an unfinished build, which is deleted on exit.
STAGING=
umask 022

# A private GnuPG home keeps the user's own keys and options out of the release.
SCRATCH=$(mktemp -d)
trap 'gpgconf --homedir "$SCRATCH" --kill gpg-agent 2>/dev/null || true; rm -rf "$SCRATCH" ${STAGING:+"$STAGING"}' EXIT

openpgp() { gpg --homedir "$SCRATCH" --batch --quiet "$@"; }

posthouse() {
    local program
    program=$(builder) && "$program" "$@"
}

# Refuses a key in a folder that is published, committed or routinely deleted.
check_key_location() {
    local folder folders=("$REPO" ${RELEASE_DIR:+"$RELEASE_DIR"})
    [ -n "$DEBUG" ] || folders+=("$CACHE" "${XDG_CACHE_HOME:-$HOME/.cache}")
    for folder in "${folders[@]}"; do
        [[ $(realpath -m "$KEY") != "$(realpath -m "$folder")"/* ]] || die "keep the signing key outside $folder"
    done
}

check_settings() {
    local file
    [ -n "$KEY" ] || die "set IMAGE_SIGNING_KEY to the signing key; see docs/releasing.md"
    [ -n "${RELEASE_DIR:-}" ] || die "set RELEASE_DIR to the release folder; see docs/releasing.md"
    [[ ${RELEASE_SECURITY:-0} == [01] ]] || die "RELEASE_SECURITY must be 0 or 1"
    for file in "$KEY"{,.pub,.apt}; do
        [ -s "$file" ] || die "$file is missing; restore it, or create a first key with 'make release-key'"
    done
    check_key_location
    python3 -B "$IMAGE/release/publisher.py" text >/dev/null
}

# Prints the versions in the index, oldest first.
published_versions() {
    [ -e "$INDEX" ] || return 0
    tail -n +2 "$INDEX" | python3 -c 'import json, sys
for release in json.load(sys.stdin)["releases"]: print(release["version"])' | sort --version-sort
}

latest_version() { published_versions | tail -n 1; }

check_version() {
    local latest
    latest=$(latest_version)
    [[ $1 =~ ^[0-9]+\.[0-9]+\.[0-9]+(-[1-9][0-9]*)?$ ]] || die "the version '$1' is neither X.Y.Z nor X.Y.Z-N"
    dpkg --compare-versions "$1" gt "$latest" || die "the version $1 is not newer than the published $latest"
    [ ! -e "$RELEASE_DIR/$1" ] || die "$RELEASE_DIR/$1 is not in the index; delete it if it was never uploaded"
}

# Imports the apt keys, and refuses keys that existing installations would not trust.
load_keys() {
    openpgp --import "$KEY.apt"
    # The keyring has only the current key, so a system that installs it stops trusting the retired ones.
    openpgp --export >"$SCRATCH/posthouse-archive-keyring.gpg"
    [ ! -e "$KEY.apt-retired" ] || openpgp --import "$KEY.apt-retired"
    [ ! -e "$INDEX" ] || posthouse update index --key "$KEY" --previous "$INDEX" --output "$SCRATCH/index" >/dev/null
    [ ! -e "$RELEASE_DIR/apt/InRelease" ] || openpgp --verify "$RELEASE_DIR/apt/InRelease" 2>/dev/null ||
        die "apt/InRelease is not signed by $KEY.apt or $KEY.apt-retired; restore these files"
}

# Writes a flat apt repository. Retired keys sign it too, for systems that have not yet installed the current key.
sign_apt_repository() {
    local apt=$SCRATCH/apt versions version signers
    mkdir -p "$apt" "$RELEASE_DIR/apt"
    versions=$(published_versions)
    for version in $versions; do
        [ ! -d "$RELEASE_DIR/$version" ] || env --chdir="$RELEASE_DIR" apt-ftparchive packages "$version"
    done >"$apt/Packages"
    # Apt warns unless the codename is the name of the folder.
    apt-ftparchive -o APT::FTPArchive::Release::Origin=Posthouse -o APT::FTPArchive::Release::Codename=apt \
        -o APT::FTPArchive::Release::ValidTime=$((VALID_DAYS * 86400)) release "$apt" >"$SCRATCH/Release"
    mapfile -t signers < <(openpgp --list-secret-keys --with-colons | awk -F: '$1 == "fpr" { print "--local-user=" $10 }')
    openpgp "${signers[@]}" --digest-algo SHA512 --output "$apt/InRelease" --clearsign "$SCRATCH/Release"
    install -m 644 "$apt"/{Packages,InRelease} "$RELEASE_DIR/apt/"
}

# Signs the release index and the apt repository. The arguments are options of `posthouse update index`.
sign_indexes() {
    [ ! -e "$INDEX" ] || set -- --previous "$INDEX" "$@"
    posthouse update index --key "$KEY" --output "$INDEX" --valid-days "$VALID_DAYS" "$@"
    chmod 644 "$INDEX"
    sign_apt_repository
    echo "Upload $RELEASE_DIR. Release again or run 'make release-renew' before $(date -d "+$VALID_DAYS days" +%F)."
}

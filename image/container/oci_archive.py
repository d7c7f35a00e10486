"""Packs tar layers into an OCI image archive that Docker and Podman can load."""

import argparse
import gzip
import hashlib
import json
import shutil
import subprocess
import tempfile
import time
from pathlib import Path

MEDIA_TYPE = "application/vnd.oci.image"
PORTS = (25, 80, 110, 143, 389, 443, 465, 587, 636, 993, 995, 4040, 4041, 4190)

Object = dict[str, object]


def digest(path: Path) -> str:
    with path.open("rb") as file:
        return "sha256:" + hashlib.file_digest(file, "sha256").hexdigest()


def blob_path(descriptor: Object) -> str:
    return f"blobs/{descriptor['digest']}".replace(":", "/")


def store_blob(file: Path, kind: str) -> Object:
    """Moves a file from the top of the layout to its blobs, and returns its descriptor."""
    descriptor: Object = {"mediaType": f"{MEDIA_TYPE}.{kind}", "digest": digest(file), "size": file.stat().st_size}
    file.rename(file.parent / blob_path(descriptor))
    return descriptor


def write_json(path: Path, value: object) -> Path:
    path.write_text(json.dumps(value))
    return path


def store_layer(layout: Path, layer: Path, level: int) -> Object:
    with layer.open("rb") as source, gzip.GzipFile(layout / "layer", "wb", level, mtime=0) as target:
        shutil.copyfileobj(source, target)
    return store_blob(layout / "layer", "layer.v1.tar+gzip")


def configuration(options: argparse.Namespace) -> Object:
    created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(options.created))
    labels = {"title": "Posthouse", "version": options.version, "licenses": "AGPL-3.0-or-later"}
    return {
        "created": created,
        "architecture": "amd64",
        "os": "linux",
        "config": {
            "User": f"{options.user}:{options.user}",
            "Entrypoint": ["/usr/bin/posthouse"],
            "Cmd": ["run"],
            "Env": ["PATH=/usr/sbin:/usr/bin"],
            "Volumes": {"/var/lib/posthouse": {}},
            "ExposedPorts": {f"{port}/tcp": {} for port in PORTS},
            "Labels": {f"org.opencontainers.image.{name}": value for name, value in labels.items()},
        },
        "rootfs": {"type": "layers", "diff_ids": [digest(layer) for layer in options.layers]},
        "history": [{"created": created} for _ in options.layers],
    }


def write_layout(layout: Path, options: argparse.Namespace) -> None:
    (layout / "blobs/sha256").mkdir(parents=True)
    layers = [store_layer(layout, layer, 1 if options.fast else 9) for layer in options.layers]
    config = store_blob(write_json(layout / "config", configuration(options)), "config.v1+json")
    manifest = {"schemaVersion": 2, "mediaType": f"{MEDIA_TYPE}.manifest.v1+json", "config": config, "layers": layers}
    image = store_blob(write_json(layout / "manifest", manifest), "manifest.v1+json")
    # A name without a host would refer to Docker Hub, where it may belong to someone else.
    name = f"localhost/posthouse:{options.version}"
    image["annotations"] = {"io.containerd.image.name": name, "org.opencontainers.image.ref.name": name}
    write_json(layout / "index.json", {"schemaVersion": 2, "manifests": [image]})
    write_json(layout / "oci-layout", {"imageLayoutVersion": "1.0.0"})
    # Docker's classic image store reads this file instead of the index.
    docker = {"Config": blob_path(config), "RepoTags": [name], "Layers": [blob_path(layer) for layer in layers]}
    write_json(layout / "manifest.json", [docker])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--version", required=True)
    parser.add_argument("--created", type=int, required=True, help="seconds since the Unix epoch")
    parser.add_argument("--user", type=int, required=True, help="the user and group ID of the server")
    parser.add_argument("--fast", action="store_true", help="use the fastest compression")
    parser.add_argument("--output", type=Path, required=True)
    parser.add_argument("layers", type=Path, nargs="+")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        layout = Path(folder)
        write_layout(layout, options)
        names = sorted(path.name for path in layout.iterdir())
        reproducible = ["--sort=name", f"--mtime=@{options.created}", "--numeric-owner", "--owner=0", "--group=0"]
        subprocess.run(["tar", "-cf", options.output, "-C", layout, *reproducible, *names], check=True)


if __name__ == "__main__":
    main()

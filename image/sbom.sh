#!/bin/sh
# sbom.sh IMAGE FOLDER TOOLS: writes FOLDER/sbom.cdx.json, the bill of materials of the Python packages
# that are in an image, in the form of CycloneDX. It looks at what is in the image, not at what should be.
# TOOLS is an environment with requirements/image.txt.
set -eu
image=$1 folder=$2 tools=$3

container=$(docker create "$image")
trap 'docker rm "$container" >/dev/null' EXIT
rm -rf "$folder/content"
docker cp "$container:/opt/vault-bridge" "$folder/content" >/dev/null

# The tool asks an environment's interpreter for its path. The image's may not run on this machine, so
# its packages are listed in an empty environment of ours.
unset PYTHONPATH
listed=$folder/content/listed
"$tools/bin/python" -m venv --without-pip "$listed"
set -- "$folder"/content/lib/python3*/site-packages/*.dist-info
[ -d "$1" ] || { echo "$image has no Python packages in /opt/vault-bridge" >&2; exit 1; }
mv "$@" "$listed"/lib/python3*/site-packages

"$tools/bin/cyclonedx-py" environment --pyproject pyproject.toml --mc-type application \
	--output-reproducible --output-format JSON --output-file "$listed/sbom.json" "$listed"
"$listed/bin/python" -I - "$listed/sbom.json" $# <<'PYTHON'
import json, sys
from importlib.metadata import version
from pathlib import Path
file = Path(sys.argv[1])
bill = json.loads(file.read_text())
count = len(bill.get("components", ())) + 1  # the bridge is its subject
if count != int(sys.argv[2]):
    sys.exit(f"The bill of materials lists {count} of the image's {sys.argv[2]} packages")
bridge = bill["metadata"]["component"]
bridge["version"] = version(bridge["name"])  # pyproject.toml does not have the number
file.write_text(json.dumps(bill, indent=2, sort_keys=True) + "\n")
PYTHON
mv "$listed/sbom.json" "$folder/sbom.cdx.json"
rm -rf "$folder/content"
echo "$folder/sbom.cdx.json"

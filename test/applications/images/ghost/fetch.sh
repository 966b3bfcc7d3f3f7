# Ghost with the dependencies of its lock file, and the Node of this repository.
[ "$(node -p "parseInt(process.versions.node)")" -ge 22 ] || { echo "Ghost needs Node 22 or newer on PATH"; exit 1; }
mkdir ghost pnpm
tar -C ghost --strip-components=1 -xf "$(npm pack --silent ghost@6.65.0)"
tar -C pnpm --strip-components=1 -xf "$(npm pack --silent "@pnpm/exe.linux-$(node -p process.arch)@12.4.2")"
(cd ghost && ../pnpm/pnpm install --prod --frozen-lockfile --ignore-scripts)
cp "$(node -p process.execPath)" node
# Without times and paths of this build, all tags share the layer.
tar -C ghost -cf ghost.tar --sort=name --mtime=@1 --owner=1000 --group=1000 --numeric-owner --hard-dereference \
  --exclude={.bin,.modules.yaml,'.pnpm-workspace-state*','*.map','*.d.ts'} .

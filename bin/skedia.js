#!/usr/bin/env -S MALLOC_ARENA_MAX=1 MALLOC_MMAP_THRESHOLD_=2097152 MALLOC_TRIM_THRESHOLD_=16777216 node --max-semi-space-size=4 --heap-growing-percent=150 --single-threaded-gc --no-allocation-site-pretenuring
// The `skedia` command. Checks the Node version before anything that an older one could not parse, then
// hands the process (arguments, environment, output, signals) to `cli/main` as one object, so that
// nothing below reads them from the air. Runs the bundle; SKEDIA_DIST names a folder of built files instead.
//
// The reasons for the first line are in cluster/memory-settings.ts.
import { setMaxListeners } from 'node:events'

const [major, minor] = process.versions.node.split('.').map(Number)
if (major < 20 || (major === 20 && minor < 19)) {
  process.stderr.write(
    `✗ skedia needs Node 20.19 or newer — this is Node ${process.versions.node}\n` +
      '  fix    install Node 22 or 24 from https://nodejs.org, or: npx -p node@22 skedia …\n' +
      '  code   E_NODE_VERSION    docs/errors.md#e_node_version\n',
  )
  process.exit(64)
}

// One signal that ends a component is listened to by each of its waits: many listeners are no leak here.
setMaxListeners(0)

const bundle = new URL('../dist/bundle/main.js', import.meta.url).pathname
const built = process.env.SKEDIA_DIST ? `${process.env.SKEDIA_DIST}/cli/main.js` : bundle
const entry = new URL(import.meta.url).pathname

function output(stream) {
  stream.on('error', (error) => {
    // The reader (head, less) has seen enough. A verb that must clean up first listens for it.
    if (error.code === 'EPIPE' && !process.emit('EPIPE')) process.exit(0)
  })
  return {
    isTty: stream.isTTY === true,
    columns: () => stream.columns || 100,
    rows: () => stream.rows,
    write: (text) => stream.write(text),
  }
}

const shell = {
  args: process.argv.slice(2),
  env: process.env,
  cwd: process.cwd(),
  uid: process.getuid?.() ?? -1,
  nodePath: process.execPath,
  nodeVersion: process.versions.node,
  platform: `${process.platform} ${process.arch}`,
  entry,
  root: new URL('../', import.meta.url).pathname.replace(/\/$/, ''),
  stdout: output(process.stdout),
  stderr: output(process.stderr),
  onSignal: (signal, handler) => {
    process.on(signal, handler)
    return () => process.off(signal, handler)
  },
  exit: (code) => process.exit(code),
}

let main
try {
  ;({ main } = await import(built))
} catch (error) {
  if (error.code !== 'ERR_MODULE_NOT_FOUND' || !String(error.message).includes(built)) throw error
  process.stderr.write(
    `✗ skedia is not built — ${built} is missing\n` +
      '  fix    npm run build\n' +
      '  code   E_NOT_BUILT    docs/errors.md#e_not_built\n',
  )
  process.exit(70)
}
// Ends the process even when a detached child is still known to it, after a pipe has taken all output.
const code = await main(shell)
process.stdout.write('', () => process.stderr.write('', () => process.exit(code)))

#!/bin/sh
':' //; exec env MALLOC_ARENA_MAX=1 MALLOC_MMAP_THRESHOLD_=2097152 MALLOC_TRIM_THRESHOLD_=16777216 node --max-semi-space-size=4 --min-semi-space-size=4 --initial-old-space-size=32 --heap-growing-percent=150 --single-threaded-gc --no-allocation-site-pretenuring "$0" "$@"

// The `skedia` command. It checks the Node version, then passes arguments, environment, output and signals to
// `cli/main` as one object. It runs the bundle, or the compiled files in SKEDIA_DIST if that is set.
//
// Line 2 is both shell and JavaScript. It starts Node with the settings in cluster/definition/memory-settings.ts, which
// `env -S` cannot do under BusyBox or pnpm.
import { setMaxListeners } from 'node:events'
import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { outdatedNodeProblem } from './node-version.js'

const nodeProblem = outdatedNodeProblem()
if (nodeProblem) {
  process.stderr.write(
    `✗ ${nodeProblem}\n` +
      '  fix    install Node 26 from https://nodejs.org, or: npx -p node@26 skedia …\n' +
      '  code   E_NODE_VERSION    docs/errors.md#e_node_version\n',
  )
  process.exit(64)
}

// Every wait in a component listens to its shutdown signal, so many listeners do not indicate a leak.
setMaxListeners(0)

const entry = fileURLToPath(import.meta.url)
const root = dirname(dirname(entry))
const bundle = `${root}/dist/bundle/main.js`
const built = process.env.SKEDIA_DIST ? `${process.env.SKEDIA_DIST}/cli/main.js` : bundle

function output(stream) {
  stream.on('error', (error) => {
    // The reader (head, less) closed the pipe. A command that must clean up first listens for this event.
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
  root,
  stdout: output(process.stdout),
  stderr: output(process.stderr),
  onSignal: (signal, handler) => {
    process.on(signal, handler)
    return () => process.off(signal, handler)
  },
  exit: (code) => process.exit(code),
}

if (!existsSync(built)) {
  process.stderr.write(
    `✗ skedia is not built — ${built} is missing\n` +
      `  fix    ${existsSync(`${root}/tools`) ? 'npm run build' : 'run "npm run build && npm pack" in the clone, and install that tarball'}\n` +
      '  code   E_NOT_BUILT    docs/errors.md#e_not_built\n',
  )
  process.exit(70)
}
// The command that started a cluster has already checked for all of its processes.
const isChild = process.env.SKEDIA_SUPERVISED || shell.args.includes('--background')
const warning =
  built === bundle && !isChild && (await import('./outdated-build.js')).outdatedBuildWarning(root)
if (warning) process.stderr.write(` ! ${warning}\n`)
// Imported only now, because it needs a Node of the version that was checked above.
const { main } =
  built === bundle
    ? (await import('./code-cache.js')).loadBundle(dirname(bundle), shell.args[0])
    : await import(pathToFileURL(built).href)
const code = await main(shell)
// These commands end a long output with a verdict, which is often all that a user reads.
if (warning && ['check', 'replay', 'test-controller'].includes(shell.args[0]))
  process.stderr.write(` ! ${warning}\n`)
// Flush both streams, then exit even if a detached child would keep the event loop alive.
process.stdout.write('', () => process.stderr.write('', () => process.exit(code)))

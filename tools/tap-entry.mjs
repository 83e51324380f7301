/**
 * Lets `npx tap FILE.test.ts` run the file's built copy, as `npm test` does. tap loads this before the test.
 *
 * The copy runs in a process of its own. tap would otherwise add its loaders to every process that the test starts,
 * which makes a cluster several times slower and fails in a container.
 */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isMainThread } from 'node:worker_threads'

const root = fileURLToPath(new URL('..', import.meta.url))
const [, source = '', ...args] = process.argv

/** tap sets NODE_OPTIONS in every child, whatever environment the caller passes. These arguments of `env` remove it. */
const plainNode = ['-u', 'NODE_OPTIONS', process.execPath]

async function runBuiltCopy() {
  const build = spawnSync('env', [...plainNode, 'tools/setup.mjs', '--package'], { cwd: root, stdio: ['ignore', 2, 2] })
  if (build.status !== 0) return 1
  const built = join('dist', relative(root, source).replace(/\.ts$/, '.js'))
  const child = spawn('env', [...plainNode, '--enable-source-maps', built, ...args], { cwd: root, stdio: 'inherit' })
  for (const signal of ['SIGALRM', 'SIGTERM']) process.on(signal, () => child.kill(signal))
  const [code] = await once(child, 'exit')
  return code ?? 1
}

// Given a directory, tap runs every file in it. A file that is no test must not run, because it may be a program.
if (isMainThread) process.exit(source.endsWith('.test.ts') ? await runBuiltCopy() : 0)

/** Starts that depend on the host's mounts, namespaces and disks. */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import t from 'tap'
import { nightly, skipFile } from '../../../lib/platform/testing/skip.ts'
import { checkKilledRuns } from './killed-runs.ts'

if (process.getuid?.() !== 0) skipFile(t, 'needs root')
const timeout = 600_000
t.setTimeout(timeout)

t.test(
  'a temporary directory that is too small is refused, and the space asked for is enough',
  { timeout },
  async (t) => {
    const program = `
    const cluster = await (await import('skedia')).startCluster({ members: 1 }).catch(({ message }) => console.log(message))
    for (let round = 0; cluster && round < 10; round += 1) {
      await cluster.apply({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'map-' + round } })
      await cluster.sleep(200)
    }
    await cluster?.close()`
    const env = { ...process.env, TMPDIR: t.testdir() }
    const startIn = (sizeMiB: number) => {
      const script = `mount -t tmpfs -o size=${sizeMiB}m none "$TMPDIR" && exec "$0" --input-type=module -e "$1"`
      return execFileSync('unshare', ['--mount', 'sh', '-c', script, process.execPath, program], {
        env,
        encoding: 'utf8',
      })
    }
    const refusal = startIn(64)
    t.match(refusal, /^the cluster did not start: not enough disk space.*\n +fix: set TMPDIR/)
    t.equal(startIn(Number(/more than (\d+) MiB/.exec(refusal)?.[1]) + 2), '')
  },
)

t.test(
  'a killed run with real nodes leaves no link, namespace or mount',
  { ...nightly, timeout },
  async (t) => {
    const links = () => execFileSync('ip', ['-brief', 'link'], { encoding: 'utf8' })
    const state = () => [
      links(),
      readFileSync('/proc/self/mountinfo', 'utf8').match(/\S*(netns\/sk-|skedia-killed)\S*/g),
    ]
    const before = state()
    await checkKilledRuns(t, { members: 1, runtime: 'runc', volumeType: 'disk' })
    t.same(state(), before)
  },
)

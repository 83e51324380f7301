/**
 * Few test kernels have netem, so these tests check the commands, against programs that imitate one queue.
 */
import { chmodSync, readFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import type { Processes } from '../../lib/platform/processes.ts'
import { LinkDelays } from './link-delays.ts'

/** The changes to `eth0` at the end of a delay, if its queue is empty from the given poll on. */
async function changesAtEnd(t: Test, emptyAtPoll: number): Promise<readonly string[]> {
  const programs = {
    unshare: '',
    sleep: '',
    nsenter: 'shift; exec "$@"',
    ip: 'echo "7: veth@if7: qdisc netem"',
    tc: `[ "$1" = -s ] || { echo "$2 $4 $8" >>changes; exit; }
      echo >>"polls-$5"
      [ $(wc -l <"polls-$5") -lt ${emptyAtPoll} ] && queue='98b 1p' || queue='0b 0p'
      printf 'qdisc netem 8001: root\n backlog %s requeues 0\n' "$queue"`,
  }
  const cwd = t.testdir(
    Object.fromEntries(Object.entries(programs).map(([name, text]) => [name, `#!/bin/sh\n${text}`])),
  )
  for (const name of Object.keys(programs)) chmodSync(`${cwd}/${name}`, 0o755)
  const { files, processes } = createNodePlatform({ component: 'test', logLevel: 'silent' })
  const run: Processes['run'] = (options) =>
    processes.run({ ...options, cwd, env: { PATH: `${cwd}:/usr/bin:/bin` } })
  const delays = new LinkDelays({ files, processes: { ...processes, run } }, `${cwd}/record`)
  await delays.apply([{ inner: 'inner', outer: 'outer', delayMs: 100 }])
  await delays.apply([])
  return readFileSync(`${cwd}/changes`, 'utf8').trim().split(/ *\n/).slice(2)
}

const zeroed = ['replace eth0 0ms', 'replace veth 0ms']

t.test('both directions stop delaying before netem is deleted', async (t) => {
  t.same(await changesAtEnd(t, 3), [...zeroed, 'delete eth0', 'delete veth'])
})

t.test('netem is not deleted while it holds packets', async (t) => {
  t.same(await changesAtEnd(t, 1000), zeroed)
})

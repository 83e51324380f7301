/** `skedia check --faults power-cut` tells a store that syncs from one that does not. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import t, { type Test } from 'tap'
import { buildMutant } from '../../../harness/sim/search/patch.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { nightly } from '../../../lib/platform/testing/skip.ts'
import { bugs } from '../../planted/bugs.ts'
import { testTimeoutMs as timeout } from '../cluster.ts'
import { loopDevicesUnder, requireLoopDisks } from './loop-devices.ts'

requireLoopDisks(t)
t.setTimeout(3 * timeout)

const mutant = mkdtempSync(resolve('dist/mutant-'))
t.teardown(() => rmSync(mutant, { recursive: true }))
const bug = bugs.find(({ name }) => name === 'the-wal-is-not-synced')
await buildMutant(defined(bug, 'the planted bug'), `${mutant}/cli`, 'cli/main.ts')

function check(t: Test, flags: string, env: NodeJS.ProcessEnv = {}): unknown {
  const dir = mkdtempSync(`${tmpdir()}/skedia-power-cut-`)
  const args = `check --time 6s --clients 3 --base-port 16480 --json ${flags}`.split(' ')
  const { stdout, stderr } = spawnSync(process.execPath, ['bin/skedia.js', ...args, '--runs', mutant], {
    env: { ...process.env, ...env, TMPDIR: dir },
    encoding: 'utf8',
  })
  t.comment(stdout, stderr)
  t.same([...readdirSync(dir), ...loopDevicesUnder(dir)], [], 'it leaves nothing behind')
  rmSync(dir, { recursive: true })
  return JSON.parse(stdout)
}

t.test('a WAL that is not synced fails under power cuts', { timeout }, async (t) => {
  t.has(check(t, '--target skedia --faults power-cut', { SKEDIA_DIST: mutant }), { result: 'violated' })
})

t.test('Skedia holds', { timeout }, async (t) => {
  t.has(check(t, '--target skedia --faults power-cut'), { result: 'held' })
})

t.test('etcd holds', { timeout, ...nightly }, async (t) => {
  t.has(check(t, '--target etcd --faults power-cut'), { result: 'held' })
})

t.test('kills do not find the same bug', { timeout, ...nightly }, async (t) => {
  t.has(check(t, '--target skedia --faults kill', { SKEDIA_DIST: mutant }), { result: 'held' })
})

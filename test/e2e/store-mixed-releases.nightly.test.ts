/** Members of each release and of this one lead each other, exchange snapshots, and raise no alarm. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { sleep } from '../../lib/platform/clock.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import type { ChildProcess } from '../../lib/platform/processes.ts'
import { skip } from '../../lib/platform/testing/skip.ts'
import {
  buildRelease,
  release010,
  release020,
  release030,
  release040,
  release050,
  release060,
  release070,
  release080,
  release090,
} from './earlier-release.ts'

t.setTimeout(1_200_000)

const { clock, processes } = createNodePlatform({ component: 'e2e', logLevel: 'silent' })
const current = 'bin/skedia.js'
const members = [1, 2, 3]
const clientUrl = (member: number) => `http://127.0.0.1:${21_400 + member}`
const peerUrl = (member: number) => `http://127.0.0.1:${21_410 + member}`
/** A leader compares hashes 1 s after a member connects. The writes must overlap with that. */
const writingMs = 2_500

/** Waits until the member is up and has a leader. */
async function put(member: number): Promise<void> {
  for (const endMs = clock.monotonicMs() + 60_000; ; await sleep(clock, 100)) {
    const outcome = await fetch(`${clientUrl(member)}/v3/kv/put`, { method: 'POST', body: '{"key":"aw=="}' })
      .then((response) => response.text())
      .catch(String)
    if (outcome.includes('"header"')) return
    if (clock.monotonicMs() > endMs) throw new Error(`m${member} accepts no write: ${outcome}`)
  }
}

for (const commit of [
  release010,
  release020,
  release030,
  release040,
  release050,
  release060,
  release070,
  release080,
  release090,
]) {
  void t.test(`a rolling upgrade from ${commit} raises no alarm`, { timeout: 300_000 }, async (t) => {
    const scratch = mkdtempSync(`${tmpdir()}/skedia-mixed-`)
    const running = new Map<number, ChildProcess>()
    const kill = async (member: number) => {
      running.get(member)?.kill('SIGKILL')
      await running.get(member)?.exited
    }
    const start = async (member: number, program: string) => {
      const args = [
        ...[program, 'store', `--name=m${member}`, `--data-dir=${scratch}/m${member}`],
        ...[`--listen-client-urls=${clientUrl(member)}`, `--advertise-client-urls=${clientUrl(member)}`],
        ...[`--listen-peer-urls=${peerUrl(member)}`, `--initial-advertise-peer-urls=${peerUrl(member)}`],
        ...['--snapshot-count=5', '--snapshot-catchup-entries=2'],
        `--initial-cluster=${members.map((each) => `m${each}=${peerUrl(each)}`).join()}`,
      ]
      running.set(
        member,
        await processes.spawn({ command: process.execPath, args, output: { file: `${scratch}/log` } }),
      )
    }
    t.teardown(async () => {
      for (const member of members) await kill(member)
      rmSync(scratch, { recursive: true })
    })
    const old = buildRelease(commit, `${scratch}/old`)
    if (old === undefined) return skip(t, `needs the commit ${commit}`)
    for (const member of members) await start(member, old)
    for (const member of members) await put(member)
    // First an old member leads a new one, and later the reverse. m1 is also rolled back once.
    for (const [member, program] of [
      [1, current],
      [2, current],
      [3, old],
      [1, old],
      [1, current],
      [3, current],
    ] as const) {
      await kill(member)
      for (let count = 0; count < 20; count += 1) await put((member % 3) + 1)
      await start(member, program)
      await put(member)
      for (const endMs = clock.monotonicMs() + writingMs; clock.monotonicMs() < endMs;) await put(member)
    }
    const lines = readFileSync(`${scratch}/log`, 'utf8').split('\n')
    t.ok(lines.some((line) => line.includes('snapshot installed')))
    t.same(
      lines.filter((line) => /mismatch|differ|ignoring a raft peer|unreadable/.test(line)),
      [],
    )
    for (const member of members)
      t.match(await (await fetch(`${clientUrl(member)}/health`)).json(), { health: 'true' })
  })
}

import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { end, startChild, pollUntil } from '../../harness/real/children.ts'
import { defined } from '../../lib/platform/assert.ts'

const names = ['m1', 'm2', 'm3']

void t.test(
  "Raft's example keeps counting when its leader is killed, and the leader catches up",
  async (t) => {
    const directory = mkdtempSync(`${tmpdir()}/skedia-raft-example-`)
    const run = (name: string) =>
      startChild({
        path: process.execPath,
        args: ['dist/raft/example.js', name, directory, '23950'],
        name,
        directory,
      })
    const members = new Map(names.map((name) => [name, run(name)]))
    t.teardown(async () => {
      await Promise.all([...members.values()].map((child) => end(child)))
      rmSync(directory, { recursive: true })
    })
    const lastNumber = (name: string, pattern: RegExp): number =>
      Number([...readFileSync(`${directory}/${name}.log`, 'utf8').matchAll(pattern)].at(-1)?.[1] ?? 0)
    const countOf = (name: string): number => lastNumber(name, /counts (\d+)/g)
    const termOf = (name: string): number => lastNumber(name, /leads term (\d+)/g)
    const untilCounted = (some: readonly string[], count: number): Promise<void> =>
      pollUntil(
        `${some.join(' and ')} count ${count}`,
        async () => some.every((name) => countOf(name) >= count),
        { timeoutMs: 60_000 },
      )

    await untilCounted(names, 2)
    const leader = defined(names.toSorted((a, b) => termOf(a) - termOf(b)).at(-1), 'a leader')
    const survivors = names.filter((name) => name !== leader)
    await end(defined(members.get(leader), 'its process'))
    const target = countOf(leader) + 3
    await untilCounted(survivors, target)
    t.ok(Math.max(...survivors.map(termOf)) > termOf(leader), 'another member leads')
    members.set(leader, run(leader))
    await untilCounted(names, target + 1)
    t.pass('the old leader has caught up')
  },
)

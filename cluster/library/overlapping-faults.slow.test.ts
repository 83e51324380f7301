import { deepStrictEqual } from 'node:assert'
import * as fc from 'fast-check'
import t from 'tap'
import { type Cluster, resources, startCluster } from '../../cli/exports/index.ts'
import { targetedSchedules } from '../../lib/faults/arbitraries.ts'
import type { Injection, Schedule } from '../../lib/faults/fault.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'

const timeout = 300_000

t.setTimeout(timeout)
t.test('overlapping faults each last as long as reported, and leave nothing', { timeout }, async (t) => {
  await using cluster = await startCluster({ isolation: 'sim', machines: 3 })
  const onGrid = (ms: number) => 20 * Math.ceil(ms / 20)
  const schedules = targetedSchedules({
    targets: ['m1', 'n1', 'node/n1'],
    kinds: ['kill', 'pause', 'isolate', 'power-off'],
    timeMs: 160,
    countMax: 6,
  }).map((faults) =>
    faults.map((one) => ({ ...one, atMs: onGrid(one.atMs), durationMs: onGrid(one.durationMs) })),
  )
  await fc.assert(
    fc.property(schedules, (schedule) => checkOverlaps(cluster, schedule)),
    { numRuns: 20 },
  )
  await cluster.faults.kill('m2')
  t.match(await cluster.leader({ not: 'm2' }), /m[13]/, 'the links of m1 work again')
})

t.test('a fault hits the pod that the API has, and not a former one on a lost node', async (t) => {
  await using cluster = await startCluster({ isolation: 'sim', members: 1, nodes: 2 })
  const pods = cluster.client.resource(resources.pods, 'default')
  const container = async () => (await pods.get('db')).status?.containerStatuses?.[0]
  const runOn = async (nodeName: string) => {
    await pods.create({
      metadata: { name: 'db' },
      spec: { nodeName, containers: [{ name: 'db', image: 'db' }] },
    })
    await cluster.waitFor('the pod', async () => (await container())?.ready)
  }
  await runOn('n1')
  await cluster.faults.cut('node/n1')
  await pods.delete('db', { gracePeriodSeconds: 0 })
  await t.rejects(cluster.faults.kill('pod/db'), /no node runs such a pod/)
  await runOn('n2')
  await cluster.faults.kill('pod/db')
  t.equal(await cluster.waitFor('a restart', async () => (await container())?.restartCount || undefined), 1)
})

t.test('an isolate without a direction cuts both directions', async (t) => {
  await using cluster = await startCluster({ isolation: 'sim' })
  const target = await cluster.leader()
  const [one] = await cluster.faults.run([{ kind: 'isolate', target, atMs: 0, durationMs: 3000 }])
  t.match(one, { fault: { direction: 'both' }, targets: [target] })
  t.not(await cluster.leader(), target)
})

/**
 * After each fault begins or ends, compares the state of the processes with the faults that the result
 * reports as active.
 */
async function checkOverlaps(cluster: Cluster, schedule: Schedule): Promise<void> {
  const look = async () => ({ atMs: cluster.nowMs(), processes: await cluster.status() })
  const looks: ReturnType<typeof look>[] = []
  const onInjection = () => {
    looks.push(cluster.sleep(5).then(look))
  }
  const injections = await cluster.faults.run(schedule, { onInjection })
  deepStrictEqual([injections.length, looks.length], [schedule.length, 2 * schedule.length])
  deepStrictEqual(
    injections.filter(({ fault, startMs, endMs }) => endMs - startMs < fault.durationMs - 1),
    [],
  )
  for (const { atMs, processes } of await Promise.all(looks)) {
    const active = injections.filter(({ startMs, endMs }) => startMs <= atMs && atMs < endMs)
    deepStrictEqual(
      processes.map(
        ({ name, state, isCut }) =>
          `${name} ${/down|paused/.exec(state)?.[0] ?? (isCut ? 'isolated' : 'runs')}`,
      ),
      processes.map(({ name }) => `${name} ${stateUnder(active, name)}`),
    )
  }
}

function stateUnder(active: readonly Injection[], process: string): string {
  const node = `n${process.slice(1)}`
  const kinds = active
    .map(({ fault: { kind, target } }) => {
      const isOnMachine = target === node && kind !== 'kill'
      return target === process || isOnMachine || (target === `node/${node}` && /^[np]/.test(process))
        ? kind
        : undefined
    })
    .filter(isDefined)
  if (kinds.includes('kill') || kinds.includes('power-off')) return 'down'
  if (kinds.includes('pause')) return 'paused'
  return kinds.includes('isolate') ? 'isolated' : 'runs'
}

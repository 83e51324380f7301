/** A cluster runs for 400 days in the simulation, and is no larger at the end than in the middle. */
import t from 'tap'
import { clusterPaths } from '../../../../cluster/definition/cluster-file.ts'
import { preloadSupervisor } from './host/preload.ts'
import { AgeingCluster, simulatedDayMs, type UsageSample } from './ageing.fixture.ts'

const timeout = 7_000_000

t.setTimeout(timeout)
await preloadSupervisor()
const cluster = new AgeingCluster()
const { machine } = cluster
const certificates = () => {
  const { pki } = clusterPaths(machine.dir)
  const names = machine.platform.files.list(pki).filter((name) => /(?<!ca)\.crt$/.test(name))
  return names.map((name) => machine.platform.files.readText(`${pki}/${name}`))
}

void t.test('a cluster ages by 400 days', { timeout }, async (t) => {
  await cluster.start()
  const first = certificates()
  const samples: UsageSample[] = []
  for (let day = 10; day <= 400; day += 10) {
    await cluster.churn()
    await cluster.age(10 * simulatedDayMs)
    await cluster.check()
    samples.push(await cluster.sample())
    t.same(cluster.complaints.splice(0), [], `day ${day}: ${JSON.stringify(samples.at(-1))}`)
  }

  t.ok(first.length > 5)
  t.same(
    certificates().filter((one) => first.includes(one)),
    [],
    'every certificate has been renewed',
  )
  t.ok(
    samples.every(({ events }) => events < 10),
    'Events expire',
  )
  // The peak of a quarter, because logs and compaction make a sawtooth.
  const peak = (quarter: number, measure: keyof UsageSample) =>
    Math.max(...samples.slice(10 * quarter, 10 * quarter + 10).map((sample) => sample[measure]))
  for (const measure of ['heapBytes', 'keys', 'files', 'diskBytes'] as const)
    t.ok(
      peak(3, measure) <= 1.05 * peak(2, measure),
      `${measure}: ${peak(2, measure)}, then ${peak(3, measure)}`,
    )
})

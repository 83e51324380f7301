/** The control plane with its default timing, after the store has lost its quorum for longer than a Lease. */
import t from 'tap'
import { deployments } from '../../api/apps/deployment.ts'
import { pods } from '../../api/core/pod.ts'
import { adminIdentity, simApiClient } from '../../cluster/simulated/components.ts'
import { isAlreadyExists } from '../../api/meta/status.ts'
import { startCluster } from './progress/layer.ts'
import { planeNames } from './scenario.ts'
import { Simulation } from './simulation.ts'

t.setTimeout(600_000)

const labels = { app: 'web' }
const deployment = {
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name: 'web' },
  spec: {
    selector: { matchLabels: labels },
    template: { metadata: { labels }, spec: { containers: [{ name: 'main', image: 'example:1' }] } },
  },
} as const

/** Returns the time from the first write after the outage until its Deployment has a pod on a node. */
async function resumptionMs(
  seed: number,
  fault: 'pause' | 'kill',
  outageMs: number,
): Promise<number | string> {
  const simulation = new Simulation(BigInt(seed), 120_000)
  const { world, outside, slots } = simulation
  startCluster(simulation)
  const client = simApiClient({ platform: outside, apiservers: planeNames.apiservers }, adminIdentity, 'user')
  const majority = ['m1', 'm2'].flatMap((name) => slots.get(name) ?? [])
  const until = async (probe: () => Promise<unknown>): Promise<number> => {
    while (!(await probe().catch(isAlreadyExists))) await simulation.sleep(50)
    return world.nowMs
  }
  let tookMs = Number.NaN
  const main = async (): Promise<void> => {
    await simulation.sleep(6000)
    const undos = majority.map((member) => (fault === 'kill' ? member.takeDown('kill') : member.pause()))
    await simulation.sleep(outageMs)
    for (const undo of undos) undo?.()
    const writtenMs = await until(() => client.resource(deployments, 'default').create(deployment))
    const isBound = async () => (await client.resource(pods, 'default').list()).items[0]?.spec?.nodeName
    tookMs = (await until(isBound)) - writtenMs
  }
  await simulation.run(main(), {})
  return world.violations[0]?.message ?? Math.round(tookMs)
}

// An attempt to acquire the Lease takes up to 15 s, and the outages end at different points of one.
for (const fault of ['pause', 'kill'] as const)
  t.test(`work resumes within 2 s after a quorum returns from a ${fault}`, async (t) => {
    const count = 12
    for (let seed = 0; seed < count; seed += 1) {
      const outageMs = 11_000 + Math.round((20_000 * (seed + 0.3)) / count)
      const took = await resumptionMs(seed, fault, outageMs)
      t.ok(Number(took) < 2000, `${took} ms after an outage of ${outageMs} ms`)
    }
  })

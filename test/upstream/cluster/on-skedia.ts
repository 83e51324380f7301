/** Plays scenarios on Skedia's apiserver, controllers and scheduler, in virtual time. */
import { resolveFeatures } from '../../../lib/api/features.ts'
import { ServerWorld } from '../../../apiserver/server.fixture.ts'
import {
  adminIdentity,
  simApiClient,
  startSimControllers,
  userIdentity,
} from '../../../cluster/library/simulated/components.ts'
import { sleep } from '../../../lib/platform/clock.ts'
import { simTokenKey, SimWorld } from '../../../lib/platform/sim/index.ts'
import { startScheduler } from '../../../scheduler/index.ts'
import { createSharedObjects, nodeMonitor, recordedVersion, tickMs } from './control-plane.ts'
import { playAll } from './player.ts'
import type { UpstreamScenario } from './scenario.ts'
import type { Transcript } from './transcript.ts'

/** Far from the new year, when the sample CronJob is due. */
const startMs = Date.UTC(2026, 6)
const timeoutMs = 3_600_000
/**
 * Scenarios per cluster. With more, scenarios would spend time on each other's nodes. With fewer, more time
 * would go to startup.
 */
const batchSize = 50

export async function playOnSkedia(scenarios: readonly UpstreamScenario[], seed = 1n): Promise<Transcript[]> {
  const transcripts: Transcript[] = []
  for (let start = 0; start < scenarios.length; start += batchSize)
    transcripts.push(...(await playBatch(scenarios.slice(start, start + batchSize), seed)))
  return transcripts
}

async function playBatch(scenarios: readonly UpstreamScenario[], seed: bigint): Promise<Transcript[]> {
  const features = resolveFeatures({ version: recordedVersion, isLenient: false, gates: {} })
  const world = new ServerWorld(new SimWorld(seed, { startMs }))
  await world.start('a1', { features, admission: { disabled: ['ServiceAccount'] } })
  const place = (name: string) => ({
    platform: world.platformOn(name),
    name,
    apiservers: ['a1'],
    features,
    isEager: false,
  })
  const play = async () => {
    const user = place('user')
    const scheduler = place('s1')
    const client = simApiClient(user, adminIdentity, 'scenario')
    await createSharedObjects(client)
    await startSimControllers(place('c1'), {
      isOnlyReplica: true,
      nodeMonitor,
      serviceAccountPrivateKey: simTokenKey('service accounts').privateKey,
    })
    await startScheduler(scheduler.platform, {
      identity: scheduler.name,
      features,
      client: simApiClient(scheduler, userIdentity('system:kube-scheduler'), 'kube-scheduler'),
      leaderElection: { isEnabled: false },
    })
    const { platform } = user
    return playAll({ platform, client, tick: () => sleep(platform.clock, tickMs) }, scenarios)
  }
  return world.settle(play(), timeoutMs)
}

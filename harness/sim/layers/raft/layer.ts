/**
 * The Raft core alone, on models of its driver, disk and network:
 *
 *     requests and faults ── recovery ── idle period ── final fault ── recovery
 */
import type { Nemesis } from '../../../../lib/faults/nemesis.ts'
import { createNemesis } from '../../faults/sim-target.ts'
import type { Layer, LayerRunOptions, SimResult } from '../layer.ts'
import { RaftCoreCluster } from '../raft/cluster.ts'
import {
  parseRaftScenario,
  type RaftScenario,
  raftEndings,
  raftScenarioOf,
  simplerRaftScenarios,
} from '../raft/scenario.ts'
import { isHarmless } from '../../scenarios/scenario.ts'
import { Simulation } from '../../run/simulation.ts'

export const raftLayer: Layer<RaftScenario> = {
  scenarioOf: raftScenarioOf,
  parse: parseRaftScenario,
  run,
  simplerThan: simplerRaftScenarios,
  shrinkRunsMax: 200,
  describe: ({ settings }) => [
    `${settings.members} members, and a request every ${settings.pauseMs} ms`,
    `${settings.electionPercent}% of requests force an election, and ${settings.changePercent}% change the membership`,
    `percent of messages: ${Object.entries(settings.noise)
      .map((pair) => pair.join(' '))
      .join(', ')}`,
  ],
}

const recoverWithinMs = 10_000
/** After this much time, no message that a fault has delayed is still in flight. */
const drainMs = 1000
/** How long the cluster must stay idle. It is longer than an election timeout. */
const idleMs = 450

interface Parts {
  readonly simulation: Simulation
  readonly cluster: RaftCoreCluster
  readonly nemesis: Nemesis
}

async function run(scenario: RaftScenario, options: LayerRunOptions): Promise<SimResult<RaftScenario>> {
  const { settings } = scenario
  const simulation = new Simulation(BigInt(scenario.seed), settings.faultsEndMs)
  simulation.drawLimits()
  const cluster = new RaftCoreCluster(simulation, settings)
  const nemesis = createNemesis({ simulation, store: cluster, operator: cluster })
  await simulation.run(play(scenario, { simulation, cluster, nemesis }), options)
  return simulation.resultOf(scenario, {
    subject: `${settings.members} Raft cores`,
    injections: nemesis.injections,
    samples: cluster.observer.samples,
  })
}

async function play({ seed, settings, schedule }: RaftScenario, parts: Parts): Promise<void> {
  const { simulation, cluster, nemesis } = parts
  const recover = (): Promise<void> =>
    simulation.eventually('the recovery', recoverWithinMs, () => cluster.findLag())
  cluster.start()
  await nemesis.run(schedule, { endMs: settings.faultsEndMs })
  await recover()
  // Only every third seed plays the idle period and the final fault. They cost as much CPU time as the faults
  // did, and vary much less between seeds.
  if (BigInt(seed) % 3n !== 1n) return
  await simulation.sleep(drainMs)
  await recover()
  await staysIdle(parts)
  await playEnding(settings.ending, parts)
  await recover()
}

/** A healthy cluster without requests keeps its leader. */
async function staysIdle({ simulation, cluster }: Parts): Promise<void> {
  const term = cluster.leader?.status?.term
  const sent = cluster.busyMessages
  await simulation.sleep(idleMs)
  if (cluster.leader?.status?.term !== term)
    simulation.violate('stable leader', `term ${term} ended without a fault`)
  // Count messages only if no member was removed. A member that has missed its removal keeps requesting
  // votes.
  else if (
    cluster.members.size === cluster.names.length &&
    cluster.busyMessages > sent + 2 * cluster.members.size
  )
    simulation.violate('idle cluster', `${cluster.busyMessages - sent} messages were sent without a request`)
}

/** As in `store/endings.ts`, the fault stays active until the cluster has served requests. */
async function playEnding(ending: RaftScenario['settings']['ending'], parts: Parts): Promise<void> {
  const { simulation, cluster, nemesis } = parts
  const { voters, votersOutgoing } = cluster.confState
  const isTolerant =
    voters.length >= 3 && votersOutgoing.length === 0 && voters.length === cluster.names.length
  const played = isTolerant ? ending : 'blackout'
  const before = cluster.leader?.status
  const requireCommits = async (): Promise<void> => {
    if (isHarmless(played) || played === 'bridge' || played === 'transfer') await simulation.sleep(idleMs)
    const { safety } = cluster.observer
    const index = safety.commitIndex + 2
    await simulation.eventually(`commits despite a ${played}`, recoverWithinMs, () => {
      cluster.serve()
      const appliedIndex = cluster.leader?.status?.appliedIndex ?? 0
      return appliedIndex >= index ? undefined : `the leader has applied ${appliedIndex} of ${index} entries`
    })
  }
  await nemesis.during([raftEndings[played]], async () => played === 'blackout' || requireCommits())
  if (played === 'blackout') await requireCommits()
  const after = cluster.leader?.status
  if (isHarmless(played) && after?.term !== before?.term)
    simulation.violate('stable leader', `a ${played} disrupted term ${before?.term}`)
  if (played === 'transfer' && after?.id === before?.id)
    simulation.violate('liveness', `${before?.id} did not transfer its leadership in a healthy cluster`)
}

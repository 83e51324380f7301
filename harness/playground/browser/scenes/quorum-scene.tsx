/** The second scene: the store loses its leader and then its quorum, and gets both back. */
import type { VNode } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { failoverCost, type Phrase } from '../../../../cluster/dashboard/phrases.ts'
import type { DashboardFrame } from '../../../../cluster/dashboard/protocol.ts'
import { leaderTerm } from '../../../../cluster/dashboard/story.ts'
import { counted, describeDuration, listed } from '../../../../lib/trace/wording.ts'
import { deploymentManifest } from '../../manifests.ts'
import { useAction } from '../requests.tsx'
import type { RunControls } from '../run-controls.ts'
import { SceneCard, type SceneProps, type SceneStep } from './scene-card.tsx'

interface Situation {
  readonly run: RunControls
  readonly frame: DashboardFrame
  /** The frame at which the previous step ended. */
  readonly before: DashboardFrame
  readonly members: number
  readonly majority: number
  /** The response to the manifest that is applied without a quorum. */
  readonly response: Phrase | undefined
}

/** `powersOff` names the members whose machines the step's button takes down. */
type QuorumStep = SceneStep & { readonly powersOff?: readonly string[] }

const steps = [healthy, afterFailover, withoutQuorum, afterRequest, recovered]
const requestIndex = 2
const healIndex = 3

export function QuorumScene({ run, onEnd }: SceneProps): VNode | null {
  const [index, setIndex] = useState(0)
  const request = useAction(run)
  const frame = run.state.recording.frames.at(-1)
  const before = useRef(frame)
  const heal = (): void => run.actOrTell({ type: 'command', command: { action: 'heal-all' } })
  useEffect(() => {
    if (frame?.faults.length || run.state.view.faults.length > 0) heal()
    if (!frame?.traffic.isOn) run.actOrTell({ type: 'command', command: { action: 'traffic-on' } })
    run.setSpeed(1)
    run.setPaused(false)
  }, [])
  const describe = steps[index]
  if (frame === undefined || before.current === undefined || describe === undefined) return null
  const members = frame.members.length
  const majority = Math.floor(members / 2) + 1
  const step = describe({ run, frame, before: before.current, members, majority, response: request.outcome })
  const next = (): void => {
    for (const target of step.powersOff ?? [])
      run.actOrTell({ type: 'command', command: { action: 'power-off', target } })
    if (index === requestIndex) request.send({ type: 'apply', yaml: deploymentManifest('shop', 2) })
    if (index === healIndex) heal()
    before.current = frame
    run.setPaused(false)
    setIndex(index + 1)
  }
  return <SceneCard step={step} index={index} count={steps.length} onNext={next} onEnd={onEnd} />
}

function healthy({ frame, members, majority }: Situation): QuorumStep {
  const { leader, toleratesLosing, traffic } = frame
  return {
    about: 'store',
    title: 'Every write needs a majority',
    fact: leader
      ? `${leader} is the leader of ${members} members. A test client keeps writing, and has had ${counted(traffic.acknowledged, 'write')} acknowledged.`
      : undefined,
    explanation: `Each circle is a member of the store, with a copy of everything in the cluster. Each has a machine of its own: m1 runs on n1, m2 on n2, and so on. The leader acknowledges a write only when ${majority} of the ${members} have it on disk. Such a majority is called a quorum.`,
    source: 'raft/roles/leader.ts',
    button: `Power off the machine of ${leader}`,
    powersOff: leader ? [leader] : [],
    isWaiting: leader === null || toleratesLosing < members - majority,
  }
}

function afterFailover({ frame, before, members, majority }: Situation): QuorumStep {
  const { leader, failover } = frame
  const isMeasured = leader !== null && failover !== null && failover.atMs >= before.atMs - 1
  const running = runningMembers(frame)
  // The new leader goes too, and exactly one member too few is left.
  const powersOff = [
    ...running.filter((name) => name === leader),
    ...running.filter((name) => name !== leader),
  ].slice(0, running.length - majority + 1)
  return {
    about: 'store',
    title: 'The others elect a new leader',
    fact: isMeasured
      ? `${before.leader} fell silent, and ${leader} won the election of term ${leaderTerm(frame)}. Writes resumed after ${describeDuration(failover.durationMs)}: ${failoverCost(failover)}.`
      : `${before.leader} has fallen silent…`,
    explanation: `${running.length} of ${members} members are still a majority, so the cluster goes on. A member votes only for a candidate whose log is at least as new as its own, so the new leader has every acknowledged write.`,
    source: 'raft/election.ts',
    button: `Power off ${listed(powersOff)} too`,
    powersOff,
    isWaiting: !isMeasured,
  }
}

function withoutQuorum({ run, frame, members, majority }: Situation): QuorumStep {
  const running = runningMembers(frame)
  const isBlocked = frame.leader === null && frame.traffic.stalledMs >= 1_000
  const nodes = Object.entries(run.state.view.containers).filter(([, count]) => count > 0)
  const containers = nodes.reduce((sum, [, count]) => sum + count, 0)
  const survivors =
    containers === 0
      ? 'No container is running on the remaining machines.'
      : `Yet ${listed(nodes.map(([name]) => name))} still ${nodes.length === 1 ? 'runs' : 'run'} ${counted(containers, 'container')}.`
  return {
    about: 'store',
    title: 'The quorum is lost',
    fact: isBlocked
      ? `Only ${listed(running)} ${running.length === 1 ? 'is' : 'are'} left, and ${running.length} of ${members} is no majority. There is no leader, and no write has been acknowledged for ${describeDuration(frame.traffic.stalledMs)}. ${survivors}`
      : undefined,
    explanation: `A member cannot tell whether the others are dead or only cut off from it. If they were only cut off, ${majority} of them could be accepting writes, and the cluster would split into two versions. So a minority accepts no write at all. Running containers need no store, and go on.`,
    source: 'raft/election.ts',
    button: 'Try to apply a Deployment',
    isWaiting: !isBlocked,
  }
}

function afterRequest({ response }: Situation): QuorumStep {
  return {
    about: 'failover',
    title: 'Nothing can change',
    fact: response
      ? `The response: “${response.text}”`
      : 'The request is sent. The apiserver is looking for a leader of the store, and will give up after some seconds…',
    explanation:
      'Controllers, the scheduler and kubelets act by writing too. So until the quorum returns, nothing is scaled or scheduled, and the pods of the lost machines are not replaced. The API is unavailable, but its data is safe. This request was not acknowledged, so you would have to send it again.',
    source: 'apiserver/storage/object-storage.ts',
    button: 'Restore the power',
    isWaiting: response === undefined,
  }
}

function recovered({ frame, before, majority, members }: Situation): QuorumStep {
  const { leader, failover, traffic } = frame
  const isMeasured =
    leader !== null && failover !== null && failover.atMs + failover.durationMs >= before.atMs - 1
  return {
    about: 'lamp',
    title: traffic.lost === 0 ? 'No acknowledged write was lost' : 'Writes were lost, which is a bug',
    fact: isMeasured
      ? `${leader} is the leader in term ${leaderTerm(frame)}, after ${describeDuration(failover.durationMs)} without writes. The test client reads back what it writes: ${traffic.acknowledged} acknowledged, ${traffic.lost} lost.`
      : 'The members are reading their logs from their disks…',
    explanation: `Each acknowledged write was on ${majority} of ${members} disks, and a new leader needs ${majority} of ${members} votes. Any two majorities share a member, and that member refuses its vote to a candidate that lacks the write. Losing the quorum stops all changes, but loses none that was acknowledged.`,
    source: 'raft/election.ts',
    button: 'Done',
    isWaiting: !isMeasured,
  }
}

function runningMembers({ members }: DashboardFrame): readonly string[] {
  return members.filter(({ term }) => term !== null).map(({ name }) => name)
}

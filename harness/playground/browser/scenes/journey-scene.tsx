/** The first scene: one Deployment passes through the components, and time stops after each of them. */
import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { deploymentManifest } from '../../manifests.ts'
import type { JourneyView } from '../../protocol.ts'
import type { RunControls } from '../run-controls.ts'
import { SceneCard, type SceneProps, type SceneStep } from './scene-card.tsx'

type Stop = Omit<SceneStep, 'fact'> & { readonly stage: keyof JourneyView['sentences'] }

const stops: readonly Stop[] = [
  {
    stage: 'stored',
    about: 'processes',
    title: 'An apiserver checks the request',
    explanation:
      'The apiservers, whose names begin with a, are the only way into the cluster. They check who is asking, whether that is allowed, and whether the object is valid. They keep no state, so any of them can serve any request.',
    source: 'apiserver/registry/create.ts',
    button: 'Next: the store',
  },
  {
    stage: 'committed',
    about: 'log',
    title: 'Raft puts it on a majority of disks',
    explanation:
      'The store does the job of etcd. Its members keep copies of one log, and a write counts only when most of them have it. At this point kubectl has its response, although no pod exists yet.',
    source: 'raft/roles/leader.ts',
    button: 'Next: the controllers',
  },
  {
    stage: 'replica-set',
    about: 'objects',
    title: 'A controller notices the Deployment',
    explanation:
      'Nothing calls a controller. It watches the API, compares what is wanted with what exists, and writes the difference. A Deployment has one ReplicaSet for each version of its pods.',
    source: 'controllers/deployment/plan.ts',
    button: 'Next: the pods',
  },
  {
    stage: 'pod',
    about: 'nodes',
    title: 'Another controller creates the pods',
    explanation:
      'The ReplicaSet controller only counts pods, and creates or deletes the difference. The same loop replaces a pod that is lost later.',
    source: 'controllers/replicaset.ts',
    button: 'Next: the scheduler',
  },
  {
    stage: 'scheduled',
    about: 'nodes',
    title: 'The scheduler chooses a node',
    explanation:
      'The scheduler watches for pods without a node. It rules out the nodes on which the pod does not fit, scores the others, and writes its choice into the pod. It starts nothing itself.',
    source: 'scheduler/scheduling-cycle.ts',
    button: 'Next: the kubelet',
  },
  {
    stage: 'running',
    about: 'nodes',
    title: 'A kubelet starts the container',
    explanation:
      'Each node has a kubelet, which watches for the pods that are bound to it. It starts their containers and reports their state. Here the container is simulated; on Linux, the same kubelet uses runc.',
    source: 'kubelet/pods/pod-plan.ts',
    button: 'Next: the result',
  },
  {
    stage: 'available',
    about: 'objects',
    title: 'The Deployment is available',
    explanation:
      'No component talked to another. Each one read from the API and wrote to it, so any of them can crash and carry on from what the store has. That makes the store the part that must not fail, and the next scene takes it apart.',
    source: 'controllers/deployment/controller.ts',
    button: 'Done',
  },
]

/** The panels have their own watches, which see a write a moment later. */
const panelsLagUs = 1_000

export function JourneyScene({ run, onEnd }: SceneProps): VNode {
  const [index, setIndex] = useState(0)
  const [name, setName] = useState(() => unusedName(run))
  const [isRunning, setRunning] = useState(false)
  useEffect(() => run.setPaused(true), [])
  const { journey } = run.state.view
  const stop = stops[index - 1]
  const fact = stop && journey?.name === name ? journey.sentences[stop.stage] : undefined
  const isStuck = stop !== undefined && fact === undefined && !isRunning
  const advance = async (): Promise<void> => {
    setRunning(true)
    setIndex(index + 1)
    try {
      if (index === 0) await run.act({ type: 'apply', yaml: deploymentManifest(name, 2) })
      const stage = stops[index]?.stage
      if (stage && stage !== 'committed') await run.step(stage, panelsLagUs)
    } finally {
      setRunning(false)
    }
  }
  const startOver = (): void => {
    run.actOrTell({ type: 'command', command: { action: 'heal-all' } })
    setName(`${name}-again`)
    setIndex(0)
  }
  if (isStuck)
    return <SceneCard step={stuckStep} index={0} count={stops.length + 1} onNext={startOver} onEnd={onEnd} />
  const step = stop ? { ...stop, fact, isWaiting: isRunning } : openingStep(name)
  return <SceneCard step={step} index={index} count={stops.length + 1} onNext={advance} onEnd={onEnd} />
}

function openingStep(name: string): SceneStep {
  return {
    about: '',
    title: 'From kubectl apply to a running pod',
    explanation:
      'This manifest asks for two copies of a web server, and does not say where or how to run them. Time is paused. It will move on to each component in turn, and stop there.',
    code: deploymentManifest(name, 2),
    button: 'Apply it',
  }
}

const stuckStep: SceneStep = {
  about: 'story',
  title: 'The Deployment did not get this far',
  explanation:
    'A fault may be in its way, or the run has gone back to an earlier time. The history says what happened.',
  button: 'Heal everything and start over',
}

function unusedName({ state }: RunControls): string {
  const isUsed = [...state.recording.objects.values()].some(({ name }) => name === 'hello')
  return isUsed ? `hello-${state.position.actionCount}` : 'hello'
}

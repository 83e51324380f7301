/** What stands above the panels: the welcome with its scenes, the tools, and the active faults. */
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { version } from '../../../lib/platform/version.ts'
import type { ClusterSetup } from '../script.ts'
import { FaultDialog } from './fault-dialog.tsx'
import { ObjectsDialog, YamlDialog } from './object-tools.tsx'
import type { RunControls } from './run-controls.ts'
import { NewClusterDialog, ShareDialog } from './run-dialogs.tsx'
import { JourneyScene } from './scenes/journey-scene.tsx'
import { QuorumScene } from './scenes/quorum-scene.tsx'
import { StaleReadScene } from './scenes/stale-read-scene.tsx'

const scenes = [
  {
    Scene: JourneyScene,
    title: 'From kubectl apply to a running pod',
    text: 'Follow one Deployment through every component.',
  },
  {
    Scene: QuorumScene,
    title: 'Lose the leader, and then the quorum',
    text: 'See what stops, what goes on, and why no write is lost.',
  },
  {
    Scene: StaleReadScene,
    title: 'Break linearizability',
    text: 'Let a property test find a stale read, and repair it.',
  },
]

const tools = [
  { Tool: FaultDialog, label: 'Inject a fault' },
  { Tool: YamlDialog, label: 'Apply YAML' },
  { Tool: ObjectsDialog, label: 'All objects' },
  { Tool: ShareDialog, label: 'Share or save' },
  { Tool: NewClusterDialog, label: 'New cluster' },
]

export function Guide(props: {
  readonly run: RunControls
  readonly restart: (setup: ClusterSetup) => void
}): VNode {
  const { run, restart } = props
  const [scene, setScene] = useState<(typeof scenes)[number]>()
  const [seen, setSeen] = useState<readonly unknown[]>([])
  const [tool, setTool] = useState<(typeof tools)[number]>()
  const endScene = (isFinished: boolean): void => {
    if (isFinished) setSeen([...seen, scene])
    setScene(undefined)
    run.setSpeed(1)
    run.setPaused(false)
    scrollTo(0, 0)
  }
  return (
    <section id="guide" aria-label="Playground">
      {scene ? (
        <scene.Scene run={run} onEnd={endScene} />
      ) : (
        <>
          <div class="welcome">
            <h2>A Kubernetes control plane is running in this tab. Try to break it.</h2>
            <p>
              The store, apiservers, controllers, schedulers and kubelets are the real code of Skedia{' '}
              {version}. The network, disks and containers are simulated, so you control time.
            </p>
          </div>
          <ol class="scenes" aria-label="Guided scenes of two minutes each">
            {scenes.map((one, index) => (
              <li>
                <button onClick={() => setScene(one)}>
                  <i class={seen.includes(one) ? 'good' : ''}>{seen.includes(one) ? '✓' : index + 1}</i>
                  <b>{one.title}</b>
                  <span>{one.text}</span>
                </button>
              </li>
            ))}
          </ol>
          <div class="tools">
            {tools.map((one) => (
              <button onClick={() => setTool(one)}>{one.label}</button>
            ))}
            {run.state.view.faults.map(({ id, label }) => (
              <button key={id} class="fault" onClick={() => run.actOrTell({ type: 'end-fault', id })}>
                End {label}
              </button>
            ))}
          </div>
        </>
      )}
      {tool && <tool.Tool run={run} restart={restart} onClose={() => setTool(undefined)} />}
    </section>
  )
}

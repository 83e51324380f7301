/** The root component: the dashboard on a simulated cluster, with the playground's additions. */
import type { VNode } from 'preact'
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { ClusterPanels } from '../../../cluster/dashboard/browser/app.tsx'
import { type Additions, type DashboardHost, HostContext } from '../../../cluster/dashboard/browser/host.ts'
import { StatusBadge } from '../../../cluster/dashboard/browser/parts.tsx'
import type { Phrase } from '../../../cluster/dashboard/phrases.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { type ClusterSetup, parseFragment, type SavedRun } from '../script.ts'
import { Guide } from './guide.tsx'
import { ObjectTools } from './object-tools.tsx'
import { type RunControls, useRunControls } from './run-controls.ts'
import { TimeBar, timeKeyExplanations, timeKeys } from './time-bar.tsx'

interface Opening {
  readonly origin: ClusterSetup | SavedRun
  /** Counts the clusters of this page. */
  readonly number: number
  readonly notice?: Phrase
}

const defaultSetup: ClusterSetup = { seed: 1, machines: 3 }

export function Playground(): VNode {
  const [opening, setOpening] = useState(openingOfLink)
  const [notice, tell] = useState(opening.notice)
  const restart = (origin: ClusterSetup): void => {
    history.replaceState(null, '', location.href.replace(/#.*/, ''))
    tell(undefined)
    setOpening({ origin, number: opening.number + 1 })
  }
  // A browser does not load the page again for a link that differs only after the `#`.
  useEffect(() => {
    const openLink = (): void => {
      const linked = openingOfLink()
      tell(linked.notice)
      setOpening(({ number }) => ({ ...linked, number: number + 1 }))
    }
    addEventListener('hashchange', openLink)
    return () => removeEventListener('hashchange', openLink)
  }, [])
  return (
    <>
      <SimulatedRun key={opening.number} origin={opening.origin} tell={tell} restart={restart} />
      {notice && (
        <p id="notice" class={`notice ${notice.tone}`} role="alert">
          <StatusBadge {...notice} /> <button onClick={() => tell(undefined)}>Dismiss</button>
        </p>
      )}
    </>
  )
}

function openingOfLink(): Opening {
  try {
    return { origin: parseFragment(location.hash) ?? defaultSetup, number: 0 }
  } catch (error) {
    const text = `This link cannot be replayed: ${messageOf(error)}. A new cluster was started instead.`
    return { origin: defaultSetup, number: 0, notice: { tone: 'bad', text } }
  }
}

function SimulatedRun(props: {
  readonly origin: Opening['origin']
  readonly tell: (notice: Phrase) => void
  readonly restart: (setup: ClusterSetup) => void
}): VNode {
  const run = useRunControls(props.origin, props.tell)
  if (run) return <Dashboard run={run} restart={props.restart} />
  return (
    <p class="splash" role="status">
      Starting a Kubernetes control plane on {props.origin.machines} simulated machines…
    </p>
  )
}

function Dashboard(props: {
  readonly run: RunControls
  readonly restart: (setup: ClusterSetup) => void
}): VNode | null {
  const { run, restart } = props
  const { recording, client, seeking } = run.state
  const latest = useRef(run)
  latest.current = run
  const host = useMemo(
    (): DashboardHost => ({
      isSimulated: true,
      send: async (command) => latest.current.actOrTell({ type: 'command', command }),
      fetchTrace: () => client.call('trace'),
      fetchDetails: (subject) => client.call('details', subject),
    }),
    [client],
  )
  const additions: Additions = {
    controls: (shownMs, goLive) => <TimeBar run={run} shownMs={shownMs} goLive={goLive} />,
    guide: <Guide run={run} restart={restart} />,
    objectTools: ({ uid }) => <ObjectTools run={run} uid={uid} />,
    keys: timeKeys(run),
    keyExplanations: timeKeyExplanations,
    isPaused: run.isPaused,
  }
  const present = recording.frames.at(-1)
  if (recording.hello === undefined || present === undefined) return null
  return (
    <HostContext.Provider value={host}>
      <div class={seeking ? 'disconnected' : ''}>
        <ClusterPanels hello={recording.hello} live={recording} present={present} additions={additions} />
      </div>
    </HostContext.Provider>
  )
}

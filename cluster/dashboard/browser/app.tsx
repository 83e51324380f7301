/** The root component: selection state, dialogs and panel layout. */
import type { VNode } from 'preact'
import { useContext, useMemo, useState } from 'preact/hooks'
import { type KeyBindings, useKeys } from '../../../lib/trace/browser/keys.ts'
import { playerKeys } from '../../../lib/trace/browser/player-state.ts'
import type { DashboardFrame, StreamHello } from '../protocol.ts'
import type { DashboardRecording } from '../recording.ts'
import { ActionBar, choicesFor, type SendCommand } from './actions.tsx'
import { type ConnectionState, useRecording } from './connection.ts'
import { ControlPlanePanel } from './control-plane.tsx'
import { DetailsDialog, type Inspected } from './details.tsx'
import { FailoverCard } from './failover.tsx'
import { type Additions, HostContext } from './host.ts'
import { KeysDialog } from './keys.tsx'
import { LogTails } from './log-tails.tsx'
import { ObjectsPanel } from './objects.tsx'
import { Card } from './parts.tsx'
import { type DashboardPlayback, recentFrames, usePlayback } from './playback.ts'
import { ProblemsPanel } from './problems.tsx'
import { Ring } from './ring.tsx'
import { Story } from './story.tsx'
import { TimelinePanel } from './timeline.tsx'
import { TopBar } from './top-bar.tsx'
import { Tour } from './tour.tsx'

const connectionTexts: Readonly<Record<ConnectionState, string>> = {
  connecting: 'Connecting…',
  open: 'Loading the cluster state…',
  refused: 'This link has no valid token. Run "skedia dashboard" to get the current link.',
  lost: 'The cluster is not responding. If it was restarted, run "skedia dashboard" to get the new link.',
}

const storeHints: Readonly<Record<StreamHello['store'], string>> = {
  skedia: 'Select a member, or drag across a link to cut it',
  etcd: 'External etcd, not managed by Skedia',
}

export function App(): VNode {
  const { recording, state } = useRecording()
  const { hello } = recording
  const present = recording.frames.at(-1)
  if (hello === undefined || present === undefined)
    return (
      <p class="splash" role="status">
        {connectionTexts[state]}
      </p>
    )
  return (
    <div class={state === 'open' ? '' : 'disconnected'}>
      <ClusterPanels hello={hello} live={recording} present={present} />
      {state !== 'open' && (
        <p class="notice" role="alert">
          {connectionTexts[state]}
        </p>
      )}
    </div>
  )
}

export function ClusterPanels(props: {
  readonly hello: StreamHello
  readonly live: DashboardRecording
  readonly present: DashboardFrame
  readonly additions?: Additions
}): VNode {
  const { hello, live, present, additions } = props
  const host = useContext(HostContext)
  const playback = usePlayback(live, present)
  const frame = playback.recording.frames[playback.index] ?? present
  const [selected, select] = useState(present.leader ?? present.members[0]?.name ?? '')
  const [inspected, inspect] = useState<Inspected>()
  const [guide, setGuide] = useState<'tour' | 'keys'>()
  const [commandError, setCommandError] = useState<string>()
  const canInjectFaults = hello.store === 'skedia'
  const hasTour = canInjectFaults && !host.isSimulated
  const canAct = canInjectFaults || present.processes.some(({ name }) => name === selected)
  const send: SendCommand = (command) => {
    playback.goLive()
    setCommandError(undefined)
    host.send(command).catch((error: Error) => setCommandError(error.message))
  }
  const showLog = (name: string) => inspect({ process: name })
  const actions = canAct && <ActionBar frame={present} target={selected} send={send} showLog={showLog} />
  const closeGuide = () => setGuide(undefined)
  useKeys({
    ...playbackKeys(playback),
    ...(guide === 'tour' ? {} : playerKeys(playback.player)),
    ...(canAct ? processKeys(present, selected, select, send) : {}),
    t: () => hasTour && setGuide('tour'),
    h: () => send({ action: 'heal-all' }),
    '?': () => setGuide('keys'),
    ...additions?.keys,
  })
  const objects = useObjects(hello, live, present, inspect)
  return (
    <>
      <TopBar {...{ hello, frame, playback, send, hasTour }} show={setGuide}>
        {additions?.controls(playback.player.step?.atMs, playback.goLive)}
      </TopBar>
      {additions ? additions.guide : <ProblemsPanel frame={frame} />}
      <main class={playback.isLive && !additions?.isPaused ? '' : 'frozen'}>
        <Card id="store" title="Store" hint={storeHints[hello.store]}>
          <Ring {...{ frame, selected, select, send }} recent={recentFrames(playback, 4)} />
          {canInjectFaults && actions}
        </Card>
        <FailoverCard frame={frame} send={send} />
        <LogTails frame={frame} />
        <Story playback={playback} frame={frame} />
        <TimelinePanel playback={playback} />
        <ControlPlanePanel frame={frame} selected={selected} select={select} actions={actions} />
        {objects}
      </main>
      {guide === 'tour' && <Tour frame={present} select={select} onClose={closeGuide} />}
      {guide === 'keys' && <KeysDialog additions={additions} onClose={closeGuide} />}
      {inspected && (
        <DetailsDialog {...props} inspected={inspected} send={send} onClose={() => inspect(undefined)} />
      )}
      {commandError && (
        <p class="notice" role="alert">
          {commandError} <button onClick={() => setCommandError(undefined)}>Dismiss</button>
        </p>
      )}
    </>
  )
}

/** Frames arrive four times a second. The memo avoids rendering thousands of pods for each frame. */
function useObjects(
  hello: StreamHello,
  { objects }: DashboardRecording,
  present: DashboardFrame,
  inspect: (inspected: Inspected) => void,
): VNode {
  const isLoading = present.isLoadingObjects === true
  const isOld =
    present.leader === null ||
    !present.processes.some(({ kind, state }) => kind === 'apiserver' && state === 'ready')
  const silent = present.processes
    .filter(({ kind, state }) => kind === 'kubelet' && ['down', 'paused', 'cut off'].includes(state))
    .map(({ name, node = name }) => node)
  return useMemo(
    () => <ObjectsPanel {...{ objects, hello, isLoading, isOld, silent, inspect }} />,
    [objects, hello, isLoading, isOld, silent.join()],
  )
}

function playbackKeys(playback: DashboardPlayback): KeyBindings {
  return { ' ': playback.toggle, ',': () => playback.step('back'), '.': () => playback.step('forward') }
}

function processKeys(
  frame: DashboardFrame,
  target: string,
  select: (name: string) => void,
  send: SendCommand,
): KeyBindings {
  const possible = choicesFor(frame, target).filter(({ isPossible }) => isPossible)
  return {
    ...Object.fromEntries(frame.members.map(({ name }, index) => [index + 1, () => select(name)])),
    ...Object.fromEntries(possible.map(({ key, action }) => [key, () => send({ action, target })])),
    l: () => select(frame.leader ?? target),
  }
}

/** Connects a time machine to the page: its state, the real clock that drives it, and the notices. */
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import type { Phrase } from '../../../cluster/dashboard/phrases.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { version } from '../../../lib/platform/version.ts'
import { openingActions } from '../manifests.ts'
import type { StepGoal } from '../protocol.ts'
import { type ClusterSetup, runUsMax, type SavedRun, type VisitorAction } from '../script.ts'
import { type RunState, TimeMachine } from '../time-machine.ts'
import { startWorker } from './workers.ts'

export interface RunControls {
  readonly state: RunState
  readonly isPaused: boolean
  /** Virtual time per real time. */
  readonly speed: number
  setPaused(isPaused: boolean): void
  setSpeed(speed: number): void
  /** Pauses at the goal, or `afterUs` later. */
  step(goal: StepGoal, afterUs?: number): Promise<void>
  /** Pauses there. */
  goTo(atUs: number): void
  /** @returns the index of the action in `state.view.outcomes` @throws RangeError if it is refused */
  act(action: VisitorAction): Promise<number | undefined>
  /** Like `act`, and shows a notice if the action fails. */
  actOrTell(action: VisitorAction): void
  save(): SavedRun
}

const tickMs = 125
/** A machine that cannot keep up lets virtual time pass more slowly, and does not queue work. */
const tickMsMax = 250
/** A new cluster is first shown at this time, when it has a leader and its apiservers are ready. */
const openingUs = 200_000

/** `run` is undefined until the cluster has started. A new `origin` needs a new component. */
export function useRunControls(
  origin: ClusterSetup | SavedRun,
  tell: (notice: Phrase) => void,
): RunControls | undefined {
  const saved = 'actions' in origin ? origin : undefined
  const [state, setState] = useState<RunState>()
  const [isPaused, setPaused] = useState(saved !== undefined)
  const [speed, setSpeed] = useState(1)
  const machine = useMemo(() => {
    const onError = (message: string): void => {
      setPaused(true)
      tell({ tone: 'bad', text: `The simulation has failed: ${message}` })
    }
    const actions = saved?.actions ?? openingActions(origin.machines)
    const created = new TimeMachine({
      start: startWorker,
      setup: origin,
      actions,
      onChange: setState,
      onError,
    })
    void created.goTo(saved?.endUs ?? openingUs).then(() => {
      if (saved && created.save().endUs === saved.endUs) tell(describeReplay(saved, created.save()))
    })
    return created
  }, [])
  useEffect(() => () => machine.close(), [])
  const hasEnded =
    state !== undefined && (state.position.failure !== undefined || state.position.atUs >= runUsMax)
  useTicks(machine, isPaused || hasEnded ? 0 : speed)
  const act = (action: VisitorAction) => machine.act(action)
  const actOrTell = useFailureNotices(state, act, tell)
  if (state === undefined) return undefined
  return {
    ...{ state, speed, setSpeed, act, actOrTell },
    isPaused: isPaused || hasEnded,
    setPaused: (isNowPaused) => {
      setPaused(isNowPaused)
      if (isNowPaused) void machine.play(0, true)
    },
    step: async (goal, afterUs) => {
      setPaused(true)
      await machine.step(goal)
      if (afterUs !== undefined) await machine.play(afterUs, true)
    },
    goTo: (atUs) => {
      setPaused(true)
      void machine.goTo(Math.max(0, Math.round(atUs)))
    },
    save: () => machine.save(),
  }
}

/** Lets time pass at `speed` while the tab is visible, and keeps the spare copies in their places. */
function useTicks(machine: TimeMachine, speed: number): void {
  useEffect(() => {
    if (speed === 0) return undefined
    let lastMs = window.performance.now()
    return repeat(async () => {
      const nowMs = window.performance.now()
      const elapsedMs = Math.min(tickMsMax, nowMs - lastMs)
      lastMs = nowMs
      if (!document.hidden) await machine.play(elapsedMs * speed * 1000, speed < 1)
      return tickMs - (window.performance.now() - nowMs)
    })
  }, [speed])
  useEffect(() => repeat(async () => ((await machine.prepare()) ? 0 : tickMsMax)), [])
}

/** Calls `work` again after the delay that it returns, until the returned function is called. */
function repeat(work: () => Promise<number>): () => void {
  let isEnded = false
  const next = async (): Promise<void> => {
    if (!isEnded) window.setTimeout(next, await work())
  }
  void next()
  return () => {
    isEnded = true
  }
}

function useFailureNotices(
  state: RunState | undefined,
  act: RunControls['act'],
  tell: (notice: Phrase) => void,
): RunControls['actOrTell'] {
  const awaited = useRef(new Set<number>())
  const [sentCount, setSentCount] = useState(0)
  useEffect(() => {
    for (const index of awaited.current) {
      const outcome = state?.view.outcomes.get(index)
      if (outcome !== undefined) awaited.current.delete(index)
      if (outcome?.tone === 'bad') tell(outcome)
    }
  }, [state, sentCount])
  return (action) => {
    act(action).then(
      (index) => {
        if (index !== undefined) awaited.current.add(index)
        setSentCount((count) => count + 1)
      },
      (error: unknown) => tell({ tone: 'bad', text: messageOf(error) }),
    )
  }
}

function describeReplay(saved: SavedRun, replayed: SavedRun): Phrase {
  const isSame = replayed.traceHash === saved.traceHash
  const result = isSame ? 'Every event was the same' : 'The same actions gave other events'
  const hashes = isSame ? saved.traceHash : `${replayed.traceHash}, and the link has ${saved.traceHash}`
  const release =
    saved.release === version
      ? 'The link has been replayed.'
      : `This link is from Skedia ${saved.release}, and this page is Skedia ${version}.`
  return {
    tone: isSame && saved.release === version ? 'good' : 'warn',
    text: `${release} ${result}: the trace hash is ${hashes}. Time is paused where the link ends.`,
  }
}

/** The third scene: fast-check finds and shrinks a stale read, and linearizable reads repair it. */
import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { Card, StatusBadge } from '../../../../cluster/dashboard/browser/parts.tsx'
import { messageOf } from '../../../../lib/platform/assert.ts'
import { usePlayer } from '../../../../lib/trace/browser/player-state.ts'
import { TracePlayer } from '../../../../lib/trace/browser/player.tsx'
import type { Trace } from '../../../../lib/trace/trace.ts'
import { counted } from '../../../../lib/trace/wording.ts'
import type { PropertySearchResult, SearchTrial, StaleReadSearch } from '../../protocol.ts'
import { WorkerClient } from '../../worker-client.ts'
import { startWorker } from '../workers.ts'
import { SceneCard, type SceneProps, type SceneStep } from './scene-card.tsx'

interface Search {
  readonly trials: readonly SearchTrial[]
  readonly result?: PropertySearchResult
  readonly error?: string
}

const trialTones = { held: 'good', violated: 'bad', unknown: 'plain' } as const
const trialWords = { held: 'linearizable', violated: 'not linearizable', unknown: 'inconclusive' }

export function StaleReadScene({ run, onEnd }: SceneProps): VNode | null {
  const [index, setIndex] = useState(0)
  const { seed } = run.state.setup
  useEffect(() => run.setPaused(true), [])
  const first = useSearch(index >= 1, { reads: 'serializable', seed })
  const counterexample = first.result?.counterexample
  const second = useSearch(index >= 3, { reads: 'linearizable', seed, example: counterexample?.schedule })
  const steps = [opening, searching(first), explaining(first), repaired(second)]
  const step = steps[index]
  if (step === undefined) return null
  const reads = index < 3 ? 'serializable' : 'linearizable'
  return (
    <div class="stale-read">
      {index === 2 && counterexample ? (
        <Card
          id="counterexample"
          title="The smallest run that fails"
          hint="Step through it with the arrow buttons"
        >
          <Counterexample trace={counterexample.trace} />
        </Card>
      ) : (
        <Card id="property" title="The property" hint="Each run simulates a new store of three members">
          <pre class="yaml" tabIndex={0}>
            <code>
              {
                "await fc.assert(fc.property(\n  faults({ kinds: ['partition'] }),\n  async (schedule) => linearizable(\n    await simulate(schedule, { reads: "
              }
              <mark>'{reads}'</mark>
              {' }),\n  ),\n))'}
            </code>
          </pre>
          <Trials trials={(index < 3 ? first : second).trials} />
        </Card>
      )}
      <SceneCard
        step={step}
        index={index}
        count={steps.length}
        onNext={() => setIndex(index + 1)}
        onEnd={onEnd}
      />
    </div>
  )
}

/** Starts the search when `isWanted` becomes true, in a worker of its own. */
function useSearch(isWanted: boolean, request: StaleReadSearch): Search {
  const [search, setSearch] = useState<Search>({ trials: [] })
  useEffect(() => {
    if (!isWanted) return undefined
    const client = new WorkerClient(startWorker, (trial) =>
      setSearch(({ trials }) => ({ trials: [...trials, trial] })),
    )
    client
      .call('search', request)
      .then(
        (result) => setSearch(({ trials }) => ({ trials, result })),
        (error: unknown) => setSearch(({ trials }) => ({ trials, error: messageOf(error) })),
      )
      .finally(() => client.close())
    return () => client.close()
  }, [isWanted])
  return search
}

function Trials({ trials }: { readonly trials: readonly SearchTrial[] }): VNode {
  return (
    <ol class="trials" aria-label="Runs">
      {trials.map(({ faults, operations, result }) => (
        <li title={faults.join('\n')}>
          <StatusBadge
            tone={trialTones[result]}
            text={`${counted(faults.length, 'partition')}, ${counted(operations, 'operation')}: ${trialWords[result]}`}
          />
        </li>
      ))}
    </ol>
  )
}

function Counterexample({ trace }: { readonly trace: Trace }): VNode {
  return <TracePlayer player={usePlayer(trace)} />
}

const opening: SceneStep = {
  about: '',
  title: 'Break linearizability',
  explanation:
    'A store is linearizable if it behaves like a single copy: once a write has returned, every later read sees it. Like etcd, this store also has faster reads, called serializable, which a member answers from its own copy. The property claims that they are just as good. fast-check will test that claim with random network partitions.',
  source: 'examples/stale-read.mjs',
  button: 'Search for a counterexample',
}

function searching({ trials, result, error }: Search): SceneStep {
  const failedAt = trials.findIndex((trial) => trial.result === 'violated')
  const progress =
    failedAt < 0
      ? `${counted(trials.length, 'run')} so far, without a violation.`
      : `Run ${failedAt + 1}, with ${counted(trials[failedAt]?.faults.length ?? 0, 'partition')}, was not linearizable.`
  const shrunk =
    result?.counterexample &&
    ` ${counted(trials.length - failedAt - 1, 'more run')} shrank it to this: ${result.counterexample.faults.join('; ')}.`
  return {
    about: '',
    title: 'Find a failure, then shrink it',
    fact: error ?? progress + (shrunk ?? ''),
    explanation:
      'In each run, clients read and write while the network splits, and a checker looks for an order of the operations that explains their results. After a failure, fast-check tries fewer and shorter partitions for as long as the run still fails.',
    source: 'harness/checkers/linearizable.ts',
    button: 'Show the stale read',
    isWaiting: shrunk === undefined,
  }
}

function explaining({ result }: Search): SceneStep {
  return {
    about: '',
    title: 'A read went back in time',
    fact: `Operation ${result?.counterexample?.message}.`,
    explanation:
      'The partition kept one member from hearing of a write that the majority had acknowledged. That member did not know that it was behind, and answered a read from its old copy. In the timeline, r/0=v1@2 means that the key r/0 has the value v1, written at revision 2.',
    source: 'store/server/key-values.ts',
    button: 'Switch to linearizable reads',
  }
}

function repaired({ trials, result, error }: Search): SceneStep {
  const operations = counted(
    trials.reduce((sum, trial) => sum + trial.operations, 0),
    'operation',
  )
  const held = trials.filter((trial) => trial.result === 'held').length
  const finished = result?.counterexample
    ? `This fails too, which is a bug in Skedia: ${result.counterexample.message}.`
    : `The first run had the same partition, and the others had new ones. ${held} of ${counted(trials.length, 'run')} were linearizable, and none of their ${operations} was stale.`
  return {
    about: '',
    title: 'Ask the majority first',
    fact: error ?? (result ? finished : `${counted(trials.length, 'run')} so far…`),
    explanation:
      'Before a linearizable read, the leader confirms with a majority that it still leads, and the member waits until it has caught up. A member that is cut off now gives no answer instead of an old one. That costs a round trip, and it is the default.',
    source: 'raft/read-index.ts',
    button: 'Done',
    isWaiting: result === undefined,
  }
}

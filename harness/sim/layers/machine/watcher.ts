/** A watcher of one replica that compares every batch with the model, and whose connection can be full. */
import { pick } from '../../../../lib/platform/random.ts'
import type { KeyEvent } from '../../../../store/client/index.ts'
import { toKeyRange } from '../../../../store/mvcc/key.ts'
import { isTombstone, decodeKeyValue } from '../../../../store/mvcc/record.ts'
import type { OutgoingBatch, StoreWatcher, WatchHub } from '../../../../store/watch/watch-hub.ts'
import { containsOf, binaryTextOf } from '../../../../store/model/key-space.ts'
import type { ModelState, StoreModel } from '../../../../store/model/model.ts'
import { drawSpan, type RequestContext } from './requests.ts'
import { showEvent, showRequest } from '../../../../store/model/text.ts'

interface Surroundings {
  readonly hub: WatchHub
  readonly model: StoreModel
  /** The state that the replica has applied. */
  readonly state: () => ModelState
  readonly violate: (message: string) => void
}

type Source = 'memory' | 'backend'

export class CheckedWatcher {
  isReady = true
  isEnded = false
  readonly #surroundings: Surroundings
  readonly #watcher: StoreWatcher
  readonly #contains: (key: string) => boolean
  /** Everything up to this revision has been delivered. */
  #reached: number
  #isProgressRequested = false

  constructor(surroundings: Surroundings, context: RequestContext) {
    const { random } = context
    const span = drawSpan(context)
    const options = {
      range: toKeyRange(span.key, span.rangeEnd),
      startRevision: Math.max(1, context.drawRevision() + pick(random, [0, 0, 0, 1, 6])),
      wantsPrevious: random.int(2) === 0,
      wantsProgress: random.int(2) === 0,
      noPut: random.int(6) === 0,
      noDelete: random.int(6) === 0,
    }
    this.#surroundings = surroundings
    this.#contains = containsOf(span)
    this.#reached = options.startRevision - 1
    this.#watcher = surroundings.hub.add(options, {
      isReady: () => this.isReady,
      deliver: (batch) => this.#deliver(batch),
      end: ({ code, revision }) => {
        const { compactRevision } = surroundings.state()
        if (
          this.isEnded ||
          code !== 'compacted' ||
          revision !== compactRevision ||
          this.#reached + 1 >= compactRevision
        )
          this.#violate(`ended with ${code} at ${revision}; the compact revision is ${compactRevision}`)
        this.isEnded = true
      },
    })
  }

  requestProgress(): void {
    this.#isProgressRequested = true
    this.#surroundings.hub.requestProgress(this.#watcher)
  }

  /** Cancels the watch, and checks that resuming at the hub's position would not skip or repeat an event. */
  cancel(): void {
    const { hub } = this.#surroundings
    const next = hub.nextOf(this.#watcher)
    if (next <= this.#reached || this.#expectedUpTo(next - 1).length > 0)
      this.#violate(`would resume at ${next}`)
    hub.remove(this.#watcher)
    this.isEnded = true
  }

  /** Call once the hub has had the chance to deliver everything. */
  checkCaughtUp(): void {
    const { revision } = this.#surroundings.state()
    if (this.isEnded || this.#reached > revision) return
    const missing = this.#expectedUpTo(revision)
    if (missing.length > 0) this.#violate(`never delivered ${missing.map(showEvent).join(', ')}`)
    const isOwed =
      this.#isProgressRequested || (this.#watcher.options.wantsProgress && this.#reached < revision)
    if (isOwed) this.#violate(`never reported progress to revision ${revision}`)
  }

  #deliver({ revision, events }: OutgoingBatch): void {
    const state = this.#surroundings.state()
    if (this.isEnded) this.#violate('delivered a batch after its end')
    if (revision < this.#reached || revision > state.revision)
      this.#violate(`delivered revision ${revision} while the store is at ${state.revision}`)
    if (events.length > 0 && !this.isReady) this.#violate('delivered events to a full connection')
    if (events.length === 0) {
      if (!this.#isProgressRequested && !this.#watcher.options.wantsProgress)
        this.#violate('reported progress without a request')
      this.#isProgressRequested = false
    }
    const found = events.map(({ record, previous }) =>
      showEvent({
        type: isTombstone(record) ? 'delete' : 'put',
        kv: decodeKeyValue(record),
        prevKv: previous && decodeKeyValue(previous),
      }),
    )
    const expected = this.#expectedUpTo(revision)
    const isLike = (list: readonly KeyEvent[]): boolean => found.join() === list.map(showEvent).join()
    const compacted = (source: Source) => this.#expectedUpTo(revision, state.compactRevision, source)
    if (![expected, compacted('memory'), compacted('backend')].some(isLike))
      this.#violate(
        `delivered [${found.join(', ')}] up to revision ${revision}, instead of [${expected.map(showEvent).join(', ')}]`,
      )
    this.#reached = revision
  }

  /**
   * The events that the watcher must get next. When they are read from history, the events of the compact
   * revision lack their previous values, and the backend has only the last change of each key at that
   * revision.
   */
  #expectedUpTo(last: number, compactRevision: number = 0, source: Source = 'memory'): readonly KeyEvent[] {
    const { wantsPrevious, noPut, noDelete } = this.#watcher.options
    const expected: KeyEvent[] = []
    for (let revision = this.#reached + 1; revision <= last; revision += 1) {
      const events = this.#surroundings.model.eventsAt(revision)
      for (const [at, event] of events.entries()) {
        const key = binaryTextOf(event.kv.key)
        const isCompacted = revision === compactRevision
        if (
          isCompacted &&
          source === 'backend' &&
          events.slice(at + 1).some(({ kv }) => binaryTextOf(kv.key) === key)
        )
          continue
        const isFilteredOut = event.type === 'put' ? noPut : noDelete
        if (!this.#contains(key) || isFilteredOut) continue
        expected.push(wantsPrevious && !isCompacted ? event : { ...event, prevKv: undefined })
      }
    }
    return expected
  }

  #violate(problem: string): void {
    this.#surroundings.violate(
      `the watch ${showRequest(this.#watcher.options)}, at revision ${this.#reached}, ${problem}`,
    )
  }
}

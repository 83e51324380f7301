/**
 * Handles the snapshot fields of a Ready: sends snapshots to peers and installs received ones.
 * `snapshot-sender.ts` and `snapshot-receiver.ts` transfer the chunks.
 */
import type { FrameConnection } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import type { RawNode } from '../raw-node.ts'
import type { SnapshotMeta, StateMachine } from '../state-machine.ts'
import type { PeerTransport } from '../transport/transport.ts'
import type { LogIndex, MemberId } from '../types.ts'
import type { Wal } from '../wal/wal.ts'
import type { ForkGuard } from './fork-guard.ts'
import { SnapshotReceiver } from './snapshot-receiver.ts'
import { SnapshotSender } from './snapshot-sender.ts'
import type { RaftTuning } from './tuning.ts'

interface SnapshotParts {
  readonly platform: Pick<Platform, 'clock' | 'random' | 'log'>
  readonly tuning: RaftTuning
  readonly core: RawNode
  readonly wal: Wal
  readonly stateMachine: StateMachine
  readonly transport: PeerTransport
  readonly forkGuard: Pick<ForkGuard, 'mayFollow'>
  readonly tasks: TaskGroup
  /** Runs a call into the core, followed by a driver turn. */
  readonly run: (work: () => void) => void
  readonly onSending: (to: MemberId) => void
  readonly onInstalled: () => void
}

export class Snapshots {
  readonly #parts: SnapshotParts
  readonly #sender: SnapshotSender
  readonly #receiver: SnapshotReceiver

  constructor(parts: SnapshotParts) {
    const { tuning, core, stateMachine, transport, tasks, run } = parts
    const { clock, log, random } = parts.platform
    this.#parts = parts
    this.#receiver = new SnapshotReceiver({
      clock,
      log,
      wants: (meta, from) => parts.forkGuard.mayFollow(from, meta.senderTerm) && core.wantsSnapshot(meta),
      beginInstall: (meta) => stateMachine.beginInstall(meta),
      onComplete: ({ from, senderTerm: term, meta }) =>
        run(() => core.step({ type: 'snapshot', from, to: core.id, term, meta }, clock.monotonicMs())),
    })
    this.#sender = new SnapshotSender({
      clock,
      log,
      tasks,
      random: random.fork('snapshots'),
      chunkBytes: tuning.snapshotChunkBytes,
      bytesPerSecond: tuning.snapshotBytesPerSecond,
      dial: (to, signal) => transport.dialSnapshot(to, signal),
      onEnd: (to, isOk) => run(() => core.snapshotSent(to, isOk)),
    })
  }

  /** The index of the oldest snapshot being sent. Later log entries must be kept. */
  oldestIndex(): LogIndex {
    return this.#sender.oldestIndex()
  }

  /** Accepts a snapshot connection from a peer. */
  accept(from: MemberId, connection: FrameConnection): void {
    this.#receiver.accept(from, connection)
  }

  send(to: MemberId): void {
    const { core, stateMachine, platform } = this.#parts
    if (core.isApplying || !this.#sender.mayBegin(to)) {
      core.snapshotSent(to, false)
      return
    }
    const { term, confState } = core.status()
    const reader = stateMachine.openSnapshot()
    platform.log.info('sending snapshot', { peer: to, index: reader.meta.index })
    core.snapshotStarted(to, reader.meta.index)
    this.#parts.onSending(to)
    this.#sender.begin({ to, term, confState, reader })
  }

  /**
   * Makes the WAL marker durable before the state machine switches, so that the log and the state are
   * consistent after a crash at any point.
   */
  install(meta: SnapshotMeta): void {
    const { core, wal, platform, run, onInstalled } = this.#parts
    if (core.isApplying) {
      platform.clock.setTimer(0, () => run(() => this.install(meta)))
      return
    }
    const writer = this.#receiver.takeComplete(meta)
    if (!writer) {
      core.snapshotRefused()
      return
    }
    const position = { index: meta.index, term: meta.term }
    const conclude = (error: Error | undefined): void => {
      if (error) {
        platform.log.error('failed to install snapshot', { index: meta.index, error: error.message })
        core.snapshotRefused()
      } else {
        core.snapshotInstalled()
        onInstalled()
        wal.resetTo(position)
        platform.log.info('snapshot installed', position)
      }
      this.#receiver.concluded(error)
    }
    wal.mark(position, () => writer.finish((error) => run(() => conclude(error))))
  }

  close(): void {
    this.#receiver.close()
  }
}

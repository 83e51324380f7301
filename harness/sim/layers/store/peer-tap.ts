/**
 * Intercepts a member's peer connections. It passes every outgoing Raft message to the oracles, and drops,
 * duplicates and reorders frames. The simulated TCP never does that, but Raft must tolerate it.
 */
import type { FrameConnection, Network } from '../../../../lib/platform/network.ts'
import type { Platform } from '../../../../lib/platform/platform.ts'
import { pick } from '../../../../lib/platform/random.ts'
import type { Entry } from '../../../../raft/index.ts'
import type { WireMessage } from '../../../../raft/message.ts'
import { decodeRaftMessages } from '../../../../raft/transport/codec.ts'
import { decodeHello, type PeerHello } from '../../../../raft/transport/handshake.ts'
import { isDiscoveryRequest } from '../../../../raft/transport/discovery.ts'

/** The percentage of frames on one directed link that each fault affects. */
export interface FrameFaults {
  drop: number
  duplicate: number
  reorder: number
}

interface TapOptions {
  readonly faultsTo: (host: string) => FrameFaults
  readonly onMessages: (messages: readonly WireMessage[]) => void
  /**
   * Whether to delay the frame with `entry` and later frames of this instant, so that a fault can hit them.
   */
  readonly holdsBack: (entry: Entry) => boolean
  /** `ageMs` counts from the first frame on the connection. */
  readonly onSnapshotFrame: (ageMs: number) => void
}

/** The delays of late frames, which range from "after the next frame" to "after the next election". */
export const latenessesMs = [1, 5, 30, 150, 600]
const holdMs = 0.001

/** Wraps the network so that every outgoing connection is intercepted. */
export function tapPeers({ network, clock, random: parent }: Platform, options: TapOptions): Network {
  const random = parent.fork('frame faults')
  const occurs = (percent: number): boolean => percent > 0 && random.int(100) < percent
  let heldAtMs: number | undefined
  const tap = (connection: FrameConnection): FrameConnection => {
    const send = connection.send.bind(connection)
    const faults = options.faultsTo(connection.remote.host)
    const sendMessages = (frame: Uint8Array, hello: PeerHello): void => {
      const messages = decodeRaftMessages(frame, hello)
      options.onMessages(messages)
      const entry = messages.find((message) => message.type === 'append')?.entries[0]
      if (heldAtMs !== clock.monotonicMs() && entry && options.holdsBack(entry))
        heldAtMs = clock.monotonicMs()
      if (heldAtMs === clock.monotonicMs()) clock.setTimer(holdMs, () => transmit(frame, messages))
      else transmit(frame, messages)
    }
    const transmit = (frame: Uint8Array, messages: readonly WireMessage[]): void => {
      if (occurs(faults.drop)) return
      const isLate = occurs(faults.reorder)
      if (!isLate) send(frame)
      // Forwarded requests are never duplicated, because they rely on TCP to arrive at most once.
      const isRepeated =
        occurs(faults.duplicate) &&
        !messages.some(({ type }) => type === 'forward' || type === 'peer-request')
      if (isLate || isRepeated) clock.setTimer(random.float() * pick(random, latenessesMs), () => send(frame))
    }
    let hello: PeerHello | undefined
    let firstFrameMs: number | undefined
    connection.send = (frame) => {
      if (hello?.channel === 'raft') return sendMessages(frame, hello)
      firstFrameMs ??= clock.monotonicMs()
      if (hello) options.onSnapshotFrame(clock.monotonicMs() - firstFrameMs)
      else if (!isDiscoveryRequest(frame)) hello = decodeHello(frame)
      send(frame)
    }
    return connection
  }
  return { ...network, dialFrames: (dial) => network.dialFrames(dial).then(tap) }
}

/** Accepts native protocol clients and notifies them of leader and membership changes. */
import type { FrameConnection } from '../../../lib/platform/network.ts'
import { NativeSession, type SessionOptions } from './session.ts'

/** Connections beyond this limit are closed immediately. */
const sessionsMax = 10_000

export interface NativeServer {
  accept(connection: FrameConnection): void
  /** Tells all clients that the member with `memberId` has stopped responding to the leader. */
  announceSilence(memberId: string): void
  /** Flushes pending responses and closes all sessions. */
  close(): void
}

export function createNativeServer(options: Omit<SessionOptions, 'onEnd'>): NativeServer {
  const sessions = new Set<NativeSession>()
  const onEnd = (session: NativeSession): void => {
    sessions.delete(session)
  }
  options.service.replica.onClusterChange(() => {
    for (const session of sessions) session.sendLeader()
  })
  return {
    accept: (connection) => {
      if (sessions.size >= sessionsMax) connection.close()
      else sessions.add(new NativeSession(connection, { ...options, onEnd }))
    },
    announceSilence: (memberId) => {
      for (const session of sessions) session.sendSilence(memberId)
    },
    close: () => {
      for (const session of [...sessions]) session.close()
    },
  }
}

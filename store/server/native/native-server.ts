/** Accepts clients of the native protocol, and tells them of each change of leader or members. */
import type { FrameConnection } from '../../../platform/network.ts'
import { Session, type SessionOptions } from './session.ts'

/** Connections at most; further ones are closed at once. */
const sessionsMax = 10_000

export interface NativeServer {
  /** A client has connected. */
  accept(connection: FrameConnection): void
  /** Sends the last answers and ends all sessions. */
  close(): void
}

export function createNativeServer(options: Omit<SessionOptions, 'onEnd'>): NativeServer {
  const sessions = new Set<Session>()
  const onEnd = (session: Session): void => void sessions.delete(session)
  options.service.replica.onClusterChange(() => {
    for (const session of sessions) session.tellLeader()
  })
  return {
    accept: (connection) => {
      if (sessions.size >= sessionsMax) connection.close()
      else sessions.add(new Session(connection, { ...options, onEnd }))
    },
    close: () => {
      for (const session of [...sessions]) session.close()
    },
  }
}

/** exec and attach: a process's streams joined to a client's, whichever protocol carries them. */
import { messageOf } from '../../platform/assert.ts'
import type { ExecSession, OciRuntime } from '../runtime/oci-runtime.ts'
import type { CommandStreams } from './command-streams.ts'
import type { LogSource } from './logs.ts'

/** Runs a command for a client until either ends. */
export async function serveExec(streams: CommandStreams, session: ExecSession): Promise<void> {
  const input = pumpInput(streams, {
    write: (bytes) => session.write(bytes),
    end: async () => session.endInput(),
    resize: async (size) => session.resize(size),
    gone: () => session.close(),
  })
  try {
    for (let chunk = await session.read(); chunk !== undefined; chunk = await session.read())
      await streams.send(chunk.stream, chunk.bytes)
    await streams.finish({ kind: 'exited', code: await session.exited })
  } catch (error) {
    session.close()
    await streams.finish({ kind: 'failed', message: messageOf(error) }).catch(() => undefined)
  }
  await streams.close()
  await input
}

/** Joins a client to a running container: its log from now on, and its standard input. */
export async function serveAttach(
  streams: CommandStreams,
  options: { runtime: OciRuntime; id: string; log: LogSource; hasStdin: boolean; isStdinOnce: boolean },
): Promise<void> {
  const { runtime, id, log, hasStdin, isStdinOnce } = options
  const input = pumpInput(streams, {
    write: async (bytes) => {
      if (hasStdin) await runtime.writeInput(id, bytes)
    },
    end: async () => {
      // An input that stays open for the next client will not end the container, so this client is let go.
      if (isStdinOnce) await runtime.closeInput(id)
      else log.cancel()
    },
    resize: (size) => runtime.resize(id, size),
    gone: () => log.cancel(),
  })
  try {
    for (let chunk = await log.read(); chunk !== undefined; chunk = await log.read())
      await streams.send('stdout', chunk)
    // How the container ended is told by its pod's status, not here.
    await streams.finish({ kind: 'exited', code: 0 })
  } catch (error) {
    log.cancel()
    await streams.finish({ kind: 'failed', message: messageOf(error) }).catch(() => undefined)
  }
  await streams.close()
  await input
}

interface InputSink {
  write(bytes: Uint8Array): Promise<void>
  end(): Promise<void>
  resize(size: { width: number; height: number }): Promise<void>
  gone(): void
}

/** Passes on what the client sends, until it is gone. Never rejects. */
async function pumpInput(streams: CommandStreams, sink: InputSink): Promise<void> {
  try {
    for (let input = await streams.read(); input !== undefined; input = await streams.read()) {
      if (input.kind === 'stdin') await sink.write(input.bytes)
      else if (input.kind === 'stdin-end') await sink.end()
      else await sink.resize(input)
    }
  } catch {
    // A cut connection is an end like any other.
  }
  sink.gone()
}

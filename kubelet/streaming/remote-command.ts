/** Connects a process's streams to a client for exec and attach, independently of the protocol. */
import { messageOf } from '../../platform/assert.ts'
import type { ExecSession, OciRuntime } from '../runtime/oci-runtime.ts'
import type { CommandStreams } from './command-streams.ts'
import type { LogSource } from './logs.ts'

/** Serves an exec until the command exits or the client disconnects. */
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
  session.close()
  await streams.close()
  await input
}

/** Attaches a client to a running container's new output and its stdin. */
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
      // Without stdinOnce, stdin stays open for the next client, so this one is detached instead.
      if (isStdinOnce) await runtime.closeInput(id)
      else log.cancel()
    },
    resize: (size) => runtime.resize(id, size),
    gone: () => log.cancel(),
  })
  try {
    for (let chunk = await log.read(); chunk !== undefined; chunk = await log.read())
      await streams.send('stdout', chunk)
    // Attach does not report the container's exit code; the pod's status does.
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

/** Forwards the client's input until it disconnects. Never rejects. */
async function pumpInput(streams: CommandStreams, sink: InputSink): Promise<void> {
  try {
    for (let input = await streams.read(); input !== undefined; input = await streams.read()) {
      if (input.kind === 'stdin') await sink.write(input.bytes)
      else if (input.kind === 'stdin-end') await sink.end()
      else await sink.resize(input)
    }
  } catch {
    // A connection error is treated as a disconnect.
  }
  sink.gone()
}

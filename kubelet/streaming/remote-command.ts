/** Connects a process's streams to a client for exec and attach, independently of the protocol. */
import { messageOf } from '../../lib/platform/assert.ts'
import type { ExecSession, OciRuntime } from '../runtime/oci-runtime.ts'
import type { CommandStreams, WantedStreams } from './command-streams.ts'
import type { LogSource } from './logs.ts'

/** If a command prints this much after its client has disconnected, it is assumed to run forever. */
const discardedBytesMax = 64 * 1024 * 1024

/**
 * Before v5 of the protocol, a client can end its input only by disconnecting. Without a terminal, a
 * disconnect therefore means the end of the input, and not of the command.
 */
function isPiped({ stdin, tty }: WantedStreams): boolean {
  return stdin && !tty
}

/** Serves an exec until the command exits. `signal` aborts when the kubelet stops. */
export async function serveExec(
  streams: CommandStreams,
  session: ExecSession,
  { wanted, signal }: { readonly wanted: WantedStreams; readonly signal: AbortSignal },
): Promise<void> {
  const hangUp = (): void => session.close()
  let isClientGone = false
  const onClientGone = (): void => {
    isClientGone = true
    if (!isPiped(wanted) || signal.aborted) hangUp()
  }
  signal.addEventListener('abort', hangUp)
  const input = pumpInput(streams, {
    write: (bytes) => session.write(bytes),
    end: async () => session.endInput(),
    resize: async (size) => session.resize(size),
    gone: async () => {
      onClientGone()
      session.endInput()
    },
  })
  try {
    let discardedBytes = 0
    for (let chunk = await session.read(); chunk !== undefined; chunk = await session.read()) {
      if (isClientGone) discardedBytes += chunk.bytes.length
      await streams.send(chunk.stream, chunk.bytes).catch(onClientGone)
      if (discardedBytes > discardedBytesMax) hangUp()
    }
    await streams.finish({ kind: 'exited', code: await session.exitCode() })
  } catch (error) {
    await streams.finish({ kind: 'failed', message: messageOf(error) }).catch(() => undefined)
  }
  signal.removeEventListener('abort', hangUp)
  hangUp()
  await streams.close()
  await input
}

/** Attaches a client to a running container's new output and its stdin. */
export async function serveAttach(
  streams: CommandStreams,
  options: {
    runtime: OciRuntime
    id: string
    log: Readonly<Record<'stdout' | 'stderr', LogSource>> & { cancel(): void }
    hasStdin: boolean
    isStdinOnce: boolean
    wanted: WantedStreams
  },
): Promise<void> {
  const { runtime, id, log, hasStdin, isStdinOnce, wanted } = options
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
    gone: async () => {
      log.cancel()
      if (isStdinOnce && isPiped(wanted)) await runtime.closeInput(id)
    },
  })
  const relay = async (stream: 'stdout' | 'stderr'): Promise<void> => {
    for (let chunk = await log[stream].read(); chunk !== undefined; chunk = await log[stream].read())
      if (wanted[stream]) await streams.send(stream, chunk)
  }
  try {
    await Promise.all([relay('stdout'), relay('stderr')])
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
  gone(): Promise<void>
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
  // The container may have been removed, and there is no client left to tell.
  await sink.gone().catch(() => undefined)
}

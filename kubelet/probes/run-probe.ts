/**
 * Runs a probe once. Success is exit code 0, an HTTP status of 200–399, an accepted TCP connection, or gRPC's
 * SERVING.
 * Source: kubelet `prober/prober.go`.
 */
import type { Container, Probe } from '../../lib/api/types.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { DeadlineExceeded } from '../../lib/platform/clock.ts'
import { ContainerConfigError, expander } from '../containers/environment.ts'
import type { NodeHost } from '../host/node-host.ts'
import { RuntimeError } from '../runtime/oci-runtime.ts'
import { httpRequestOf, resolvePort } from './probe-target.ts'

export interface ProbeResult {
  readonly isSuccess: boolean
  readonly isWarning?: boolean
  /** The probe could not be run, which says nothing about the container and counts towards no threshold. */
  readonly isUnknown?: boolean
  /** The output or error, for the Unhealthy event. */
  readonly message: string
}

export interface ProbeTarget {
  readonly host: Pick<NodeHost, 'network' | 'runtime'>
  readonly container: Container
  readonly containerId: string
  readonly podIP: string
  readonly userAgent: string
  /** Leaves `$(NAME)` and `$$` in a command as they are. */
  readonly isVerbatim?: boolean
  readonly signal: AbortSignal
}

/** Never throws. */
export async function runProbe(target: ProbeTarget, probe: Probe): Promise<ProbeResult> {
  try {
    return await attempt(target, probe)
  } catch (error) {
    const isTimeout = error instanceof DeadlineExceeded
    const message = isTimeout ? `${error.message}: context deadline exceeded` : messageOf(error)
    const isUnknown =
      error instanceof ContainerConfigError ||
      (error instanceof RuntimeError && error.code === 'E_RUNTIME_START')
    return { isSuccess: false, isUnknown, message }
  }
}

async function attempt(target: ProbeTarget, probe: Probe): Promise<ProbeResult> {
  const { host, container, containerId, podIP, userAgent, signal } = target
  const { network, runtime } = host
  const timeoutMs = (probe.timeoutSeconds ?? 1) * 1000
  const { exec, httpGet, tcpSocket, grpc } = probe
  if (exec !== undefined) {
    // References in the command are expanded only from the literal values in `env`, and not from `valueFrom`.
    const values = new Map(container.env?.map(({ name, value = '' }) => [name, value]))
    const command = (target.isVerbatim ? exec.command : exec.command?.map(expander(values))) ?? []
    const { exitCode, output } = await runtime.exec(containerId, command, { timeoutMs, signal })
    return { isSuccess: exitCode === 0, message: output.trim() }
  }
  if (httpGet !== undefined) {
    const { status, body = '' } = await network.get({ ...httpRequestOf(httpGet, target), timeoutMs, signal })
    if (status >= 300 && status < 400)
      return {
        isSuccess: true,
        isWarning: true,
        message: `Probe terminated redirects, Response body: ${body}`,
      }
    return {
      isSuccess: status >= 200 && status < 300,
      message: `HTTP probe failed with statuscode: ${status}`,
    }
  }
  if (tcpSocket !== undefined) {
    const port = resolvePort(tcpSocket.port, container)
    const connection = await network.dial({ host: tcpSocket.host || podIP, port, timeoutMs, signal })
    connection.cancel()
    return { isSuccess: true, message: '' }
  }
  if (grpc !== undefined) {
    await network.checkHealth({
      host: podIP,
      port: grpc.port,
      userAgent,
      service: grpc.service ?? '',
      timeoutMs,
      signal,
    })
    return { isSuccess: true, message: '' }
  }
  return { isSuccess: false, message: 'the probe has no exec, httpGet, tcpSocket or grpc handler' }
}

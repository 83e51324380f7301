/**
 * Runs a probe once. Success is exit code 0, an HTTP status of 200–399, an accepted TCP connection, or gRPC's
 * SERVING.
 * Source: kubelet `prober/prober.go`.
 */
import type { Container, Probe } from '../../api/types.ts'
import { messageOf } from '../../platform/assert.ts'
import { DeadlineExceeded } from '../../platform/clock.ts'
import type { NodeHost } from '../node-host.ts'
import { resolvePort } from './probe-target.ts'

export interface ProbeResult {
  readonly isSuccess: boolean
  /** The output or error, for the Unhealthy event. */
  readonly message: string
}

export interface ProbeTarget {
  readonly host: Pick<NodeHost, 'network' | 'runtime'>
  readonly container: Container
  readonly containerId: string
  readonly podIP: string
  readonly userAgent: string
  readonly signal: AbortSignal
}

/** Never throws: an error counts as a failed probe. */
export async function runProbe(target: ProbeTarget, probe: Probe): Promise<ProbeResult> {
  try {
    return await attempt(target, probe)
  } catch (error) {
    const isTimeout = error instanceof DeadlineExceeded
    const message = isTimeout ? `${error.message}: context deadline exceeded` : messageOf(error)
    return { isSuccess: false, message }
  }
}

async function attempt(target: ProbeTarget, probe: Probe): Promise<ProbeResult> {
  const { host, container, containerId, podIP, userAgent, signal } = target
  const { network, runtime } = host
  const timeoutMs = (probe.timeoutSeconds ?? 1) * 1000
  const { exec, httpGet, tcpSocket, grpc } = probe
  if (exec !== undefined) {
    const { exitCode, output } = await runtime.exec(containerId, exec.command ?? [], { timeoutMs, signal })
    return { isSuccess: exitCode === 0, message: output.trim() }
  }
  if (httpGet !== undefined) {
    const { path, port, scheme, host: customHost, httpHeaders } = httpGet
    const url = `${(scheme ?? 'HTTP').toLowerCase()}://${customHost || podIP}:${resolvePort(port, container)}/${(path ?? '').replace(/^\//, '')}`
    const customHeaders = Object.fromEntries(
      (httpHeaders ?? []).map(({ name, value }) => [name.toLowerCase(), value]),
    )
    const headers = { 'user-agent': userAgent, accept: '*/*', connection: 'close', ...customHeaders }
    const { status } = await network.get({ url, headers, timeoutMs, signal })
    return {
      isSuccess: status >= 200 && status < 400,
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

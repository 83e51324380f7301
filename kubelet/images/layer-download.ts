/**
 * Downloads a layer to a file. An interrupted download resumes, even in a later pull. There is no overall
 * timeout, only a timeout for lack of progress.
 */
import { type Clock, DeadlineExceeded, sleep } from '../../lib/platform/clock.ts'
import type { Files } from '../../lib/platform/files.ts'
import { type HttpClientResponse, NetworkError } from '../../lib/platform/network.ts'
import { withAnySignal } from '../../lib/platform/async/signals.ts'
import { joined } from './layers.ts'

export interface LayerDownload {
  readonly clock: Clock
  readonly files: Files
  /** May already contain a partial or complete download. */
  readonly path: string
  /** From the manifest; 0 if unknown. */
  readonly sizeBytes: number
  /** Requests the blob from an offset. The response is 206, or 200 with the entire blob. */
  readonly get: (position: number, signal: AbortSignal) => Promise<HttpClientResponse>
  readonly signal: AbortSignal
}

/** containerd's `image_pull_progress_timeout`. */
const progressTimeoutMs = 300_000
const appendBytes = 1024 * 1024
/** The limit for consecutive attempts that make no progress. */
const stalledAttemptsMax = 5
const retryMs = 1000

/** @throws ImageError on an HTTP error; NetworkError; DeadlineExceeded if the download stalls */
export async function downloadLayer(download: LayerDownload): Promise<void> {
  const { clock, files, path, sizeBytes, signal } = download
  const saved = () => files.stat(path)?.sizeBytes ?? 0
  for (let stalledAttempts = 0; ;) {
    const before = saved()
    if (sizeBytes > 0 && before === sizeBytes) return
    if (sizeBytes > 0 && before > sizeBytes) files.remove(path)
    let failure: unknown
    try {
      await transfer(download, saved())
      if (sizeBytes === 0) return
    } catch (error) {
      if (signal.aborted || !(error instanceof NetworkError)) throw error
      failure = error
    }
    if (saved() >= sizeBytes) continue
    stalledAttempts = saved() > before ? 0 : stalledAttempts + 1
    if (stalledAttempts >= stalledAttemptsMax)
      throw failure ?? new Error(`the registry sent only ${saved()} of a layer's ${sizeBytes} bytes`)
    await sleep(clock, retryMs * (stalledAttempts + 1), signal)
  }
}

/** Runs one request until it completes or stalls. */
async function transfer(download: LayerDownload, position: number): Promise<void> {
  const { clock, files, path } = download
  const stall = new AbortController()
  const onStall = () =>
    stall.abort(new DeadlineExceeded('waiting for the next bytes of a layer', progressTimeoutMs))
  let timer = clock.setTimer(progressTimeoutMs, onStall)
  const receive = async (signal: AbortSignal): Promise<void> => {
    const response = await download.get(position, signal)
    if (position > 0 && response.status !== 206) files.remove(path)
    let pending: Uint8Array[] = []
    let pendingBytes = 0
    const flush = () => {
      files.write(path, joined(pending), { append: true })
      pending = []
      pendingBytes = 0
    }
    try {
      for (let chunk = await response.body.read(); chunk !== undefined; chunk = await response.body.read()) {
        timer.cancel()
        timer = clock.setTimer(progressTimeoutMs, onStall)
        pending.push(chunk)
        pendingBytes += chunk.length
        if (pendingBytes >= appendBytes) flush()
      }
    } finally {
      flush()
    }
  }
  try {
    await withAnySignal([download.signal, stall.signal], receive)
  } finally {
    timer.cancel()
  }
}

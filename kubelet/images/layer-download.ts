/**
 * Saves one layer's archive to a file. A transfer that is cut goes on where it ended, also at a later pull;
 * it may take as long as it likes while bytes arrive.
 */
import { type Clock, DeadlineExceeded, sleep } from '../../platform/clock.ts'
import type { Files } from '../../platform/files.ts'
import { type HttpClientResponse, NetworkError } from '../../platform/network.ts'
import { withAnySignal } from '../../platform/signals.ts'
import { joined } from './layers.ts'

export interface LayerDownload {
  readonly clock: Clock
  readonly files: Files
  /** May hold the beginning, or all of it. */
  readonly path: string
  /** As the manifest has it; 0: not known. */
  readonly sizeBytes: number
  /** Asks for the bytes from a position on. The answer's status is 200 (all) or 206 (from there). */
  readonly get: (position: number, signal: AbortSignal) => Promise<HttpClientResponse>
  readonly signal: AbortSignal
}

/** containerd's `image_pull_progress_timeout`. */
const silenceMaxMs = 300_000
const appendBytes = 1024 * 1024
/** Cuts in a row without one new byte. */
const vainTriesMax = 5
const retryMs = 1000

/** @throws ImageError when the registry refuses; NetworkError, DeadlineExceeded when it stays silent */
export async function downloadLayer(download: LayerDownload): Promise<void> {
  const { clock, files, path, sizeBytes, signal } = download
  const saved = () => files.stat(path)?.sizeBytes ?? 0
  for (let vainTries = 0; ; ) {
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
    vainTries = saved() > before ? 0 : vainTries + 1
    if (vainTries >= vainTriesMax)
      throw failure ?? new Error(`the registry sends ${saved()} bytes of a layer of ${sizeBytes}`)
    await sleep(clock, retryMs * (vainTries + 1), signal)
  }
}

/** One request, until its end or until nothing has come for too long. */
async function transfer(download: LayerDownload, position: number): Promise<void> {
  const { clock, files, path } = download
  const silence = new AbortController()
  const silent = () =>
    silence.abort(new DeadlineExceeded('waiting for the next bytes of a layer', silenceMaxMs))
  let timer = clock.setTimer(silenceMaxMs, silent)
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
        timer = clock.setTimer(silenceMaxMs, silent)
        pending.push(chunk)
        pendingBytes += chunk.length
        if (pendingBytes >= appendBytes) flush()
      }
    } finally {
      flush()
    }
  }
  try {
    await withAnySignal([download.signal, silence.signal], receive)
  } finally {
    timer.cancel()
  }
}

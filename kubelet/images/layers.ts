/** Unpacks a layer in a child process, into the form that overlayfs reads. */
import type { Pack } from 'tar-stream'
import type { Files } from '../../lib/platform/files.ts'
import type { Processes } from '../../lib/platform/processes.ts'
import { isInUserNamespace } from '../../lib/platform/host/user-namespace.ts'
import unpackProgram from './unpack.pl' with { type: 'text' }

const unpackTimeoutMs = 3_600_000

/**
 * Unpacks `archive` into the empty `directory`. Returns the lines of `UnpackedLayer.implied`, sorted, and
 * for a compressed archive the digest of its content.
 * @throws Error that names the entry and the cause. The caller deletes what has been unpacked.
 */
export async function unpackLayer(
  { files, processes }: { readonly processes: Processes; readonly files: Files },
  options: {
    readonly archive: string
    readonly directory: string
    readonly signal?: AbortSignal | undefined
  },
): Promise<{ readonly implied: readonly string[]; readonly diffId: string | undefined }> {
  const { archive, directory, signal } = options
  const privilege = isInUserNamespace(files) ? 'user' : 'trusted'
  const { code, stdout, stderr } = await processes.run({
    command: 'perl',
    args: ['-e', unpackProgram, archive, directory, privilege],
    timeoutMs: unpackTimeoutMs,
    allowFailure: true,
    signal,
  })
  if (code !== 0)
    throw new Error(`failed to unpack a layer: ${stderr.trim().replaceAll('\n', '; ').slice(-2000)}`)
  const [sum, ...lines] = stdout.split('\n')
  return {
    implied: lines.filter((line) => line !== ''),
    diffId: sum ? `sha256:${sum.slice(0, 64)}` : undefined,
  }
}

/** Concatenates byte arrays. */
export function joined(chunks: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(chunks.reduce((sum, chunk) => sum + chunk.length, 0))
  let at = 0
  for (const chunk of chunks) {
    bytes.set(chunk, at)
    at += chunk.length
  }
  return bytes
}

/** The bytes of a finished archive. */
export async function packed(archive: Pack): Promise<Uint8Array> {
  const chunks: Uint8Array[] = []
  for await (const chunk of archive) if (chunk instanceof Uint8Array) chunks.push(chunk)
  return joined(chunks)
}

/** The clients that run in a pod: the built-in ones for HTTP, and the user's commands. */
import { readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { pathOf } from '../../../cluster/library/manifests.ts'
import type { EnvVarSource } from '../../../lib/api/types.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { untilAborted } from '../../../lib/platform/async/signals.ts'
import { keptConnectionClients, newConnectionsClient } from '../../checkers/steps/step-record.ts'
import { ClientMistake } from '../application/client-results.ts'
import { type ClientPod, startClientPod } from './client-pod.ts'
import { hostNode, nodeInPod } from './host-node.ts'
import { type HttpProgramInput, type HttpSample, httpProgram } from './http-program.ts'
import { execToEnd, type RunningExec, startExec } from './pod-exec.ts'
import type { ApplicationSite } from './site.ts'

export interface HttpRequests {
  /** Its host is a name of cluster DNS, such as that of a Service. */
  readonly url: string
  /** `false` opens a connection for each request, and `true` keeps its connection. Default: both. */
  readonly keepAlive?: boolean | readonly boolean[]
  readonly method?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string
  /** The only status that counts as a success. Default: any below 400. */
  readonly status?: number
}

export interface ClientCommands {
  /** It needs `sh`. */
  readonly image: string
  /** A shell command that stores `$VALUE`, and exits with 0 only if the application has acknowledged it. */
  readonly write: string
  /** A shell command that prints all stored values, one on each line. */
  readonly read: string
  /** A shell command that runs before the first write, and is repeated while it fails. */
  readonly setup?: string
  /** The paths of files for the commands' working directory. */
  readonly files?: readonly (string | URL)[]
  readonly env?: Readonly<Record<string, string | EnvVarSource>>
}

export interface PodClientOptions {
  /** Further labels of the clients' pod, for a NetworkPolicy that admits only certain clients. */
  readonly labels?: Readonly<Record<string, string>> | undefined
  readonly timeoutMs: number
}

/** Something that runs in the clients' pod. */
export interface PodProgram {
  readonly node: string
  /** @throws ClientMistake if the program has ended by itself, so that its silence proves nothing */
  requireRunning(): void
  close(): Promise<void>
}

export interface CommandClient extends PodProgram {
  /** @throws Error with the command's output, unless it succeeds */
  write(value: string, signal: AbortSignal): Promise<true>
  /** Runs any command. @returns the lines that it has printed @throws Error unless it succeeds */
  run(command: string, signal?: AbortSignal): Promise<readonly string[]>
}

/**
 * Runs the command `$1` for each line of the input, with the line in `$VALUE`, and prints the value, the exit
 * code and the output as one line. A command that hangs delays no other, and is killed after `$2` seconds if
 * the image has `timeout`.
 */
const writeLoop = `set -f
limit=
timeout -s KILL 5 true 2>/dev/null && limit="timeout -s KILL $2"
while read -r VALUE; do
  export VALUE
  (output=$($limit sh -c "$1" 2>&1 </dev/null); code=$?; set -- $output; printf '%s %s %.300s\\n' "$VALUE" $code "$*") &
done`
const commandTimeoutMs = 60_000

/** The clients send requests until they are closed. */
export async function startHttpClients(
  site: ApplicationSite,
  { url, keepAlive = [false, true], method = 'GET', headers = {}, body, status }: HttpRequests,
  { labels, timeoutMs }: PodClientOptions,
  onSample: (sample: HttpSample) => void,
): Promise<PodProgram> {
  const clients = [
    { name: newConnectionsClient, keepAlive: false },
    ...keptConnectionClients.map((name) => ({ name, keepAlive: true })),
  ].filter((client) => [keepAlive].flat().includes(client.keepAlive))
  const input: HttpProgramInput = { url, method, headers, body, status, timeoutMs, clients }
  const pod = await startClientPod(site, { ...hostNode(), labels })
  const onLine = (line: string): void => {
    const samples: readonly HttpSample[] = JSON.parse(line)
    for (const sample of samples) onSample(sample)
  }
  return startProgram(site, pod, [nodeInPod, '-e', httpProgram, JSON.stringify(input)], onLine)
}

export async function startCommandClient(
  site: ApplicationSite,
  { image, write, files = [], env = {} }: ClientCommands,
  { labels, timeoutMs }: PodClientOptions,
): Promise<CommandClient> {
  const paths = files.map((file) => `${pathOf(file)}`)
  const variables = Object.entries(env).map(([name, value]) =>
    // Kubernetes would expand `$(NAME)` in a value.
    typeof value === 'string' ? { name, value: value.replaceAll('$', '$$$$') } : { name, valueFrom: value },
  )
  const pod = await startClientPod(site, {
    container: { image, imagePullPolicy: 'IfNotPresent', env: variables },
    labels,
    files: new Map(paths.map((path) => [basename(path), contentOf(path)])),
  })
  /** By value. Each resolves with the command's error, if it has one. */
  const pending = new Map<string, PromiseWithResolvers<string | undefined>>()
  const onLine = (line: string): void => {
    const [value = '', code, ...output] = line.split(' ')
    pending.get(value)?.resolve(code === '0' ? undefined : output.join(' ') || `exit code ${code}`)
  }
  const limitSeconds = `${Math.ceil(timeoutMs / 1000) + 1}`
  const program = await startProgram(site, pod, ['sh', '-c', writeLoop, 'sh', write, limitSeconds], onLine)
  return {
    ...program,
    write: async (value, signal) => {
      program.requireRunning()
      const result = Promise.withResolvers<string | undefined>()
      pending.set(value, result)
      const done = Promise.all([result.promise, program.send(value)])
      const [error] = await untilAborted(done, signal).finally(() => pending.delete(value))
      if (error !== undefined) throw new Error(error)
      return true
    },
    run: async (command, signal) => {
      const options = { timeoutMs: commandTimeoutMs, signal }
      const { exitCode, stderr, lines } = await execToEnd(
        site.internals,
        pod.request('sh', '-c', command),
        options,
      )
      if (exitCode !== 0) throw new Error(`exit code ${exitCode}: ${stderr || lines.join(' ')}`)
      return lines.map((line) => line.trim()).filter((line) => line !== '')
    },
  }
}

/** A shell takes a carriage return or a byte order mark for part of a word, so a text file loses them. */
function contentOf(path: string): Uint8Array {
  const bytes = readFileSync(path)
  if (bytes.includes(0)) return bytes
  const text = bytes.toString('latin1')
  return Buffer.from(text.replace(/^\xef\xbb\xbf/, '').replaceAll('\r\n', '\n'), 'latin1')
}

async function startProgram(
  { internals }: ApplicationSite,
  pod: ClientPod,
  command: readonly string[],
  onLine: (line: string) => void,
): Promise<PodProgram & Pick<RunningExec, 'send'>> {
  const stopped = new AbortController()
  const close = async (): Promise<void> => {
    stopped.abort(new Error('the test has ended'))
    if (!internals.closed.aborted) await pod.remove()
  }
  let end: string | undefined
  const options = { signal: stopped.signal, hasStdin: true, onLine }
  const { send, ended } = await startExec(internals, pod.request(...command), options).catch(
    async (error: unknown) => {
      await close()
      throw error
    },
  )
  void ended
    .then(({ exitCode, stderr }) => `exit code ${exitCode}: ${stderr}`, messageOf)
    .then((reason) => {
      end = reason
    })
  const requireRunning = (): void => {
    if (end !== undefined)
      throw new ClientMistake(`the clients in the pod on ${pod.node} have stopped: ${end}`)
  }
  return { node: pod.node, send, requireRunning, close }
}

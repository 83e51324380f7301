/**
 * Runs upstream's kube-apiserver for a test, on any etcd, with helpers for kubectl and raw requests. There
 * are no controllers, scheduler or kubelets, so objects stay as written.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { type ClientHttp2Session, connect } from 'node:http2'
import { Agent, request } from 'node:https'
import { text } from 'node:stream/consumers'
import { createSecureContext } from 'node:tls'
import { parseJsonText, stringifyJson } from '../../lib/api/meta/json-text.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { createCa, issueCertificate } from '../../lib/platform/node/certificates.ts'
import { createTokenKey } from '../../lib/platform/node/token-key.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { end, startChild } from '../../harness/real/children.ts'

const readyTimeoutMs = 120_000
const commandTimeoutMs = 60_000

/** `SKEDIA_KUBE_APISERVER`, or else the first on the PATH. */
export function findKubeApiserver(): string | undefined {
  const named = process.env['SKEDIA_KUBE_APISERVER']
  if (named !== undefined) return named
  const directories = (process.env['PATH'] ?? '').split(':')
  return directories.map((directory) => `${directory}/kube-apiserver`).find((path) => existsSync(path))
}

export interface KubeApiserverOptions {
  readonly binary: string
  /** Arguments before the flags, such as `apiserver` for `skedia`. */
  readonly leadingArgs?: readonly string[]

  readonly dir: string
  readonly port: number
  readonly etcdUrls: readonly string[]
  /** An external signer, in place of a key for ServiceAccount tokens. */
  readonly signerSocket?: string
  /** For replicas, or for clients that already have certificates. Default: new keys. */
  readonly keys?: ServerKeys
  /** Further flags. */
  readonly flags?: readonly string[]
}

export interface ServerKeys {
  readonly authority: { readonly certificate: string; readonly privateKey: string }
  /** Signs ServiceAccount tokens. */
  readonly tokenKey: string
}

export async function createServerKeys(): Promise<ServerKeys> {
  return {
    authority: await createCa({ commonName: 'e2e kube ca' }),
    tokenKey: (await createTokenKey()).privateKey,
  }
}

export interface Answer {
  readonly status: number
  /** Parsed JSON, or the raw text if it is not JSON. */
  readonly body: unknown
  /** The values of the `Warning` headers. */
  readonly warnings: readonly string[]
}

export class KubeApiserver {
  readonly #platform: Platform
  readonly #options: KubeApiserverOptions
  #tls = { ca: '', cert: '', key: '' }
  #child: ChildProcess | undefined

  constructor(platform: Platform, options: KubeApiserverOptions) {
    this.#platform = platform
    this.#options = options
  }

  get #url(): string {
    return `https://127.0.0.1:${this.#options.port}`
  }

  get pid(): number {
    return this.#child?.pid ?? 0
  }

  /** An HTTP/2 connection as the administrator; the caller closes it. */
  connect(): ClientHttp2Session {
    return connect(this.#url, { ...this.#tls, settings: { initialWindowSize: 4 * 1024 * 1024 } })
  }

  /** A pool of HTTP/1.1 connections as the administrator; the caller destroys it. */
  agent(): Agent {
    const secureContext = createSecureContext(this.#tls)
    return new Agent({ host: '127.0.0.1', port: this.#options.port, secureContext, keepAlive: true })
  }

  /** Its output so far. */
  get log(): string {
    return readFileSync(`${this.#options.dir}/apiserver.log`, 'utf8')
  }

  /**
   * Creates keys, starts the server and waits for `/readyz`.
   * @throws on timeout, with the end of the log
   */
  async start(): Promise<void> {
    const { binary, dir, port, etcdUrls, flags = [], leadingArgs = [] } = this.#options
    rmSync(dir, { recursive: true, force: true })
    mkdirSync(dir, { recursive: true })
    await this.#makeKeys()
    const hasFlag = (prefix: string): boolean => flags.some((flag) => flag.startsWith(`--${prefix}`))
    const args = [
      ...leadingArgs,
      `--etcd-servers=${etcdUrls.join(',')}`,
      '--bind-address=127.0.0.1',
      `--secure-port=${port}`,
      // Never dialled. The endpoint of the `kubernetes` Service must not be loopback.
      '--advertise-address=192.0.2.1',
      '--service-cluster-ip-range=10.96.0.0/16',
      `--tls-cert-file=${dir}/leaf.crt`,
      `--tls-private-key-file=${dir}/leaf.key`,
      `--client-ca-file=${dir}/ca.crt`,
      '--service-account-issuer=https://kubernetes.default.svc',
      ...(this.#options.signerSocket
        ? [`--service-account-signing-endpoint=${this.#options.signerSocket}`]
        : [
            `--service-account-key-file=${dir}/tokens.key`,
            `--service-account-signing-key-file=${dir}/tokens.key`,
          ]),
      // The plugin needs ServiceAccounts, which only controllers create.
      ...(hasFlag('enable-admission-plugins=ServiceAccount')
        ? []
        : ['--disable-admission-plugins=ServiceAccount']),
      ...(hasFlag('authorization-mode=') ? [] : ['--authorization-mode=RBAC']),
      ...flags,
    ]
    this.#child = startChild({ path: binary, args, name: 'apiserver', directory: dir })
    await this.#untilReady()
  }

  async #makeKeys(): Promise<void> {
    const { dir, keys: { authority, tokenKey } = await createServerKeys() } = this.#options
    const leaf = await issueCertificate(authority, {
      commonName: 'admin',
      organizations: ['system:masters'],
      ipAddresses: ['127.0.0.1'],
      usages: ['server', 'client'],
      days: 1,
    })
    this.#tls = { ca: authority.certificate, cert: leaf.certificate, key: leaf.privateKey }
    writeFileSync(`${dir}/ca.crt`, authority.certificate)
    writeFileSync(`${dir}/leaf.crt`, leaf.certificate)
    writeFileSync(`${dir}/leaf.key`, leaf.privateKey)
    writeFileSync(`${dir}/tokens.key`, tokenKey)
    this.writeKubeconfig('kubeconfig', leaf)
  }

  /** Writes a kubeconfig for a client certificate into the server's directory, and returns its path. */
  writeKubeconfig(
    name: string,
    client: { readonly certificate: string; readonly privateKey: string },
  ): string {
    const { dir, port } = this.#options
    const kubeconfig = {
      apiVersion: 'v1',
      kind: 'Config',
      'current-context': 'e2e',
      contexts: [{ name: 'e2e', context: { cluster: 'e2e', user: 'admin' } }],
      clusters: [
        {
          name: 'e2e',
          cluster: { server: `https://127.0.0.1:${port}`, 'certificate-authority': `${dir}/ca.crt` },
        },
      ],
      users: [
        {
          name: 'admin',
          user: {
            'client-certificate-data': btoa(client.certificate),
            'client-key-data': btoa(client.privateKey),
          },
        },
      ],
    }
    writeFileSync(`${dir}/${name}`, JSON.stringify(kubeconfig))
    return `${dir}/${name}`
  }

  async #untilReady(): Promise<void> {
    const { clock } = this.#platform
    const deadlineMs = clock.monotonicMs() + readyTimeoutMs
    for (;;) {
      const status = await this.request('GET', '/readyz').then(
        (answer) => answer.status,
        () => 0,
      )
      if (status === 200) return
      if (this.#child?.exitCode !== null || clock.monotonicMs() > deadlineMs)
        throw new Error(`kube-apiserver is not ready: ${this.log.slice(-3000)}`)
      await sleep(clock, 100)
    }
  }

  /** One request as the administrator. */
  async request(
    method: string,
    path: string,
    body?: unknown,
    more: Readonly<Record<string, string>> = {},
  ): Promise<Answer> {
    const payload = typeof body === 'string' ? body : (stringifyJson(body) ?? '')
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const headers = {
        'content-type': 'application/json',
        'content-length': Buffer.byteLength(payload),
        ...more,
      }
      const options = { ...this.#tls, method, headers, timeout: commandTimeoutMs }
      const sent = request(`${this.#url}${path}`, options, resolve)
      sent.once('timeout', () => sent.destroy(new Error(`${method} ${path}: no answer`)))
      sent.once('error', reject)
      sent.end(payload)
    })
    const answer = await text(response)
    const isJson = response.headers['content-type']?.startsWith('application/json') === true
    const warnings = (response.headersDistinct['warning'] ?? []).map((header) =>
      String(JSON.parse(header.slice(header.indexOf('"')))),
    )
    return {
      status: response.statusCode ?? 0,
      warnings,
      body: isJson && !path.includes('watch=') ? parseJsonText(answer) : answer,
    }
  }

  /** Returns kubectl's output. @throws if kubectl fails */
  kubectl(args: readonly string[], input = ''): Promise<string> {
    return new Promise((resolve, reject) => {
      const options = { env: this.#env, timeout: commandTimeoutMs, maxBuffer: 64 * 1024 * 1024 }
      const child = execFile('kubectl', args, options, (error, stdout, stderr) => {
        if (error) reject(new Error(`kubectl ${args.join(' ')}: ${stdout}${stderr}`, { cause: error }))
        else resolve(stdout)
      })
      child.stdin?.on('error', () => {})
      child.stdin?.end(input)
    })
  }

  /** Starts kubectl in the background. The caller stops it. */
  spawnKubectl(args: readonly string[], onLine: (line: string) => void): ChildProcess {
    const child = spawn('kubectl', args, { env: this.#env, stdio: ['ignore', 'pipe', 'inherit'] })
    let rest = ''
    child.stdout.on('data', (chunk: Buffer) => {
      const lines = `${rest}${chunk.toString('utf8')}`.split('\n')
      rest = lines.pop() ?? ''
      lines.forEach(onLine)
    })
    return child
  }

  get #env(): NodeJS.ProcessEnv {
    return { ...process.env, KUBECONFIG: `${this.#options.dir}/kubeconfig` }
  }

  /** Stops the server and removes its files. */
  async close(): Promise<void> {
    if (this.#child) await end(this.#child)
    rmSync(this.#options.dir, { recursive: true, force: true })
  }
}

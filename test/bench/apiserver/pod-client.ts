/**
 * Generates the apiserver benchmark's load: pod requests over one HTTP/2 connection. Responses are not
 * decoded.
 */
import { once } from 'node:events'
import type { ClientHttp2Session, ClientHttp2Stream } from 'node:http2'
import { type Agent, request } from 'node:https'
import { encode } from '../../../lib/api/meta/codec.ts'
import { fieldOf } from '../../../lib/api/meta/json.ts'

const spec = {
  containers: [
    {
      name: 'web',
      image: 'skedia.local/web:1',
      ports: [{ containerPort: 8080 }],
      env: [{ name: 'MODE', value: 'bench' }],
      resources: { requests: { cpu: '100m', memory: '64Mi' } },
      readinessProbe: { httpGet: { path: '/', port: 8080 } },
    },
  ],
}

export class BenchPodClient {
  readonly #session: ClientHttp2Session
  readonly #mediaType: string
  readonly #agent: Agent | undefined

  /** With an agent, all requests but watches use its HTTP/1.1 connections. */
  constructor(session: ClientHttp2Session, mediaType: string, agent?: Agent) {
    this.#agent = agent
    this.#session = session
    this.#mediaType = mediaType
  }

  /** Without a name, the server generates one. */
  create(namespace: string, name?: string): Promise<void> {
    const body = encode(
      {
        apiVersion: 'v1',
        kind: 'Pod',
        metadata: { name, generateName: 'web-', labels: { app: 'web' } },
        spec,
      },
      this.#mediaType,
    )
    return this.#send('POST', `${namespace}/pods`, body)
  }

  /** `rest` follows `pods` in the path: a name or a query. */
  read(rest: string): Promise<void> {
    return this.#send('GET', `default/pods${rest}`)
  }

  /** Never a no-op. */
  patch(name: string): Promise<void> {
    const body = JSON.stringify({ metadata: { annotations: { round: String(performance.now()) } } })
    return this.#send('PATCH', `default/pods/${name}`, body, 'application/strategic-merge-patch+json')
  }

  /** Resolves when the pod's present state has arrived; the caller closes the stream. */
  async watch(name: string): Promise<ClientHttp2Stream> {
    const stream = this.#open(
      'GET',
      `default/pods?watch=1&resourceVersion=0&fieldSelector=metadata.name%3D${name}`,
    )
    await accepted(stream)
    await once(stream, 'data')
    return stream
  }

  async #send(
    method: string,
    path: string,
    body?: Uint8Array | string,
    contentType = this.#mediaType,
  ): Promise<void> {
    if (!this.#agent) {
      const stream = this.#open(method, path, contentType)
      return finish(body ? stream.end(body) : stream)
    }
    const headers = { accept: this.#mediaType, 'content-type': contentType }
    const target = {
      agent: this.#agent,
      host: '127.0.0.1',
      path: `/api/v1/namespaces/${path}`,
      method,
      headers,
    }
    const [response] = await once(request(target).end(body), 'response')
    await once(response.resume(), 'end')
    if (response.statusCode >= 300) throw new Error(`${target.path} returned ${response.statusCode}`)
  }

  #open(method: string, path: string, contentType = this.#mediaType): ClientHttp2Stream {
    return this.#session.request({
      ':method': method,
      ':path': `/api/v1/namespaces/${path}`,
      accept: this.#mediaType,
      'content-type': contentType,
    })
  }
}

async function accepted(stream: ClientHttp2Stream): Promise<void> {
  const [headers]: unknown[] = await once(stream, 'response')
  const status = Number(fieldOf(headers, ':status'))
  if (status < 300) return
  stream.resume()
  throw new Error(`${String(stream.sentHeaders[':path'])} returned ${status}`)
}

async function finish(stream: ClientHttp2Stream): Promise<void> {
  await accepted(stream)
  await once(stream.resume(), 'end')
}

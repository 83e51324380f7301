/** Debian's NATS, PostgreSQL and etcd, each with a client that adds values to a set and reads them back. */
import { spawn } from 'node:child_process'
import { readdirSync, statSync } from 'node:fs'
import { connect } from 'node:net'
import { createInterface } from 'node:readline'
import type { ImageDescription } from '../../../kubelet/images/image-build.ts'
import { debianImage, imageWith } from '../workloads/debian-images.ts'

export interface DatabaseDefinition {
  readonly image: () => ImageDescription
  /** Serves clients on port 7000 and peers on 7001, with its data in /data. */
  readonly script: (self: string, replicas: readonly string[]) => string
  /** The client ends with the signal. It must not be used after a failure. */
  readonly connect: (port: number, set: string, signal: AbortSignal) => SetClient
}

export interface SetClient {
  /** Resolves only if the database has acknowledged the write. */
  add(value: string): Promise<unknown>
  /** Creates the set if it is missing. */
  read(): Promise<readonly string[]>
}

export const etcd: DatabaseDefinition = {
  image: () => debianImage('etcd'),
  script: (self, replicas) => `ETCD_UNSUPPORTED_ARCH=arm64 exec etcd --name ${self} --data-dir /data/etcd \
    --listen-client-urls http://0.0.0.0:7000 --advertise-client-urls http://${self}:7000 \
    --listen-peer-urls http://0.0.0.0:7001 --initial-advertise-peer-urls http://${self}:7001 \
    --initial-cluster ${replicas.map((one) => `${one}=http://${one}:7001`).join()}`,
  connect: (port, set, signal) => {
    const call = async (method: string, request: unknown): Promise<{ kvs?: { key: string }[] }> => {
      const init = { method: 'POST', body: JSON.stringify(request), signal: AbortSignal.any([signal]) }
      const response = await fetch(`http://127.0.0.1:${port}/v3/kv/${method}`, init)
      if (!response.ok) throw new Error(await response.text())
      return JSON.parse(await response.text())
    }
    return {
      add: (value) => call('put', { key: btoa(`${set}/${value}`) }),
      read: async () => {
        const { kvs = [] } = await call('range', { key: btoa(`${set}/`), range_end: btoa(`${set}0`) })
        return kvs.map(({ key }) => atob(key).slice(set.length + 1))
      },
    }
  },
}

/** A set is a JetStream stream in files, with a subject for each value. */
export function nats(replicaCount: number): DatabaseDefinition {
  const clusterFlags = (replicas: readonly string[]) =>
    `--cluster_name c --cluster nats://0.0.0.0:7001 --routes ${replicas.map((one) => `nats://${one}:7001`).join()}`
  return {
    image: () => debianImage('nats'),
    script: (self, replicas) =>
      `exec nats-server -js -sd /data -p 7000 -n ${self.replaceAll('.', '-')} ${replicaCount > 1 ? clusterFlags(replicas) : ''}`,
    connect: (port, set, signal) => {
      const socket = connect({ host: '127.0.0.1', port, signal, noDelay: true })
      const nextLine = linesOf(socket)
      socket.write('CONNECT {"verbose":false}\r\nSUB reply 1\r\n')
      const call = async (subject: string, request: unknown): Promise<{ state?: { subjects?: object } }> => {
        const body = JSON.stringify(request)
        socket.write(`PUB ${subject} reply ${body.length}\r\n${body}\r\n`)
        for (let line = ''; !line.startsWith('MSG'); line = await nextLine())
          if (line === 'PING') socket.write('PONG\r\n')
        const reply = JSON.parse(await nextLine())
        if (reply.error) throw new Error(reply.error.description)
        return reply
      }
      return {
        add: (value) => call(`${set}.${value}`, value),
        read: async () => {
          await call(`$JS.API.STREAM.CREATE.${set}`, {
            name: set,
            subjects: [`${set}.*`],
            num_replicas: replicaCount,
          })
          const { state } = await call(`$JS.API.STREAM.INFO.${set}`, { subjects_filter: '>' })
          return Object.keys(state?.subjects ?? {}).map((subject) => subject.slice(set.length + 1))
        },
      }
    },
  }
}

export function postgres(flags = ''): DatabaseDefinition {
  const version = readdirSync('/usr/lib/postgresql').at(-1)
  const home = `/usr/lib/postgresql/${version}`
  const share = `/usr/share/postgresql/${version}`
  const files = [
    ...['bin/postgres', 'bin/initdb', 'lib/plpgsql.so', 'lib/dict_snowball.so'].map(
      (name) => `${home}/${name}`,
    ),
    ...readdirSync(share, { recursive: true }).map((name) => `${share}/${name}`),
    '/usr/share/zoneinfo/UTC',
  ].filter((path) => statSync(path).isFile())
  const programs = { postgres: `${home}/bin/postgres`, initdb: `${home}/bin/initdb` }
  return {
    image: () => imageWith('postgres', programs, files),
    script: () => `[ -d /data/pg ] || ${programs.initdb} -D /data/pg
      echo 'host all all all trust' >/dev/shm/hba
      exec ${programs.postgres} -D /data/pg -h '*' -p 7000 -k '' -c hba_file=/dev/shm/hba ${flags}`,
    connect: (port, set, signal) => {
      const args = ['-XqAt', '-v', 'ON_ERROR_STOP=1', `postgres://nobody@127.0.0.1:${port}/postgres`]
      const psql = spawn(`${home}/bin/psql`, args, { signal, stdio: ['pipe', 'pipe', 'ignore'] })
      // A failure shows as the end of the output.
      for (const emitter of [psql, psql.stdin]) emitter.on('error', () => {})
      const nextLine = linesOf(psql.stdout)
      const query = (statements: string) => {
        psql.stdin.write(`${statements}\n`)
        return nextLine()
      }
      return {
        add: (value) => query(`insert into ${set} values ('${value}');\n\\echo committed`),
        read: async () =>
          (
            await query(`create table if not exists ${set} (v text); select string_agg(v, ',') from ${set};`)
          ).split(','),
      }
    },
  }
}

function linesOf(input: NodeJS.ReadableStream): () => Promise<string> {
  input.on('error', () => {})
  const lines = createInterface({ input, crlfDelay: Infinity })
    .on('error', () => {})
    [Symbol.asyncIterator]()
  return async () => {
    const { done, value } = await lines.next()
    if (done) throw new Error('the connection has closed')
    return value
  }
}

import t from 'tap'
import { closeSync, openSync, readdirSync, readFileSync, statSync, writeFileSync, writeSync } from 'node:fs'
import { createNodeDisk } from '../../lib/platform/node/disk.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { FakeFiles } from '../host/testing/fakes.ts'
import { lastFailure, lastLines, processLogBytesMax, renderLogLine, rotateLogs } from './log-files.ts'

const line = (fields: Record<string, unknown>) =>
  JSON.stringify({ level: 'info', time: '2026-01-01T10:20:30.456Z', component: 'm1', pid: 7, ...fields })

void t.test('a log line is rendered as time, level, message and fields', async (t) => {
  t.equal(renderLogLine(line({ msg: 'became leader', term: 3 })), '10:20:30.456 info  became leader term=3')
  t.equal(renderLogLine('no JSON at all'), 'no JSON at all')
})

void t.test('the last lines of a log are whole lines', async (t) => {
  const files = new FakeFiles()
  files.write('/l', 'one\ntwo\nthree\n')
  t.same(lastLines(files, '/l', 2), ['two', 'three'])
  t.same(lastLines(files, '/missing', 2), [])
})

void t.test('the last error explains an exit', async (t) => {
  const files = new FakeFiles()
  files.write(
    '/l',
    `${line({ msg: 'starting' })}\n${line({ level: 'error', msg: 'cannot start', found: 'frame 4 is damaged' })}\n`,
  )
  t.equal(lastFailure(files, '/l').lastError, 'frame 4 is damaged')
  const loggedMs = Date.parse('2026-01-01T10:20:30.456Z')
  t.equal(lastFailure(files, '/l', loggedMs).lastError, 'frame 4 is damaged')
  t.equal(lastFailure(files, '/l', loggedMs + 1).lastError, undefined, 'it says nothing about a later run')
})

void t.test('a failed start and a fatal error both leave their code', async (t) => {
  const files = new FakeFiles()
  for (const fields of [{ causeCode: 'corrupt' }, { error: { message: 'bad', code: 'corrupt' } }]) {
    files.write('/l', line({ level: 'error', msg: 'exiting', ...fields }))
    t.equal(lastFailure(files, '/l').lastErrorCode, 'corrupt')
  }
})

void t.test('without an error, the last logged problem is used', async (t) => {
  const files = new FakeFiles()
  files.write(
    '/l',
    `${line({ level: 'warn', msg: 'raft peer not reachable', problem: 'it has forgotten what it promised' })}\n${line({ msg: 'waiting' })}\n`,
  )
  t.equal(lastFailure(files, '/l').lastError, 'it has forgotten what it promised')
  files.write('/l', `${line({ msg: 'trying again', error: 'the disk of member m2 is full' })}\n`)
  t.equal(lastFailure(files, '/l').lastError, 'the disk of member m2 is full')
  files.write('/l', `${line({ msg: 'm1 serves' })}\n`)
  t.equal(lastFailure(files, '/l').lastError, undefined)
})

void t.test('a log is rotated while its process keeps it open', async (t) => {
  const directory = t.testdir()
  const log = openSync(`${directory}/m1.log`, 'a', 0o600)
  writeSync(log, Buffer.alloc(processLogBytesMax + 1))
  writeFileSync(`${directory}/a1.log`, 'small')
  rotateLogs({ files: createNodeFiles(), disk: createNodeDisk() }, directory)
  writeSync(log, 'later')
  closeSync(log)
  t.same(readdirSync(directory), ['a1.log', 'm1.log', 'm1.log.1'])
  t.equal(readFileSync(`${directory}/m1.log`, 'utf8'), 'later')
  const { size, mode } = statSync(`${directory}/m1.log.1`)
  t.same([size, mode & 0o777], [processLogBytesMax + 1, 0o600])
})

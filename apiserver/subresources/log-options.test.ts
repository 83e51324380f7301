import t from 'tap'
import { ApiError } from '../../lib/api/meta/status.ts'
import { logOptions } from './log-options.ts'

const read = (text: string) => logOptions(new URLSearchParams(text), 'web').toString()

function codeOf(text: string): number {
  try {
    read(text)
    return 0
  } catch (error) {
    if (error instanceof ApiError) return error.code
    throw error
  }
}

void t.test('any boolean value except false or 0 is true', (t) => {
  for (const value of ['true', 'True', 'TRUE', '1', 't', 'yes', ''])
    t.equal(read(`follow=${value}`), 'follow=true', value)
  for (const value of ['false', 'False', '0']) t.equal(read(`follow=${value}`), '', value)
  t.end()
})

void t.test('invalid options are rejected', (t) => {
  t.equal(read('tailLines=0&limitBytes=1&sinceSeconds=1'), 'tailLines=0&limitBytes=1&sinceSeconds=1')
  t.equal(codeOf('tailLines=-1'), 422)
  t.equal(codeOf('limitBytes=0'), 422)
  t.equal(codeOf('sinceSeconds=0'), 422)
  t.equal(codeOf('sinceSeconds=5&sinceTime=2026-01-01T00:00:00Z'), 422)
  t.equal(codeOf('stream=stdin'), 422)
  t.equal(codeOf('tailLines=many'), 400)
  t.equal(codeOf('sinceTime=yesterday'), 400)
  t.end()
})

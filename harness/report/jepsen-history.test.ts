import t from 'tap'
import { get, put, ScriptedHistory } from '../checkers/scripted-history.fixture.ts'
import { steps } from '../history/history.ts'
import { jepsenHistory } from './jepsen-history.ts'

t.test(
  'a history becomes transactions of reads and writes, and an unknown write ends its process',
  async (t) => {
    const { operations } = new ScriptedHistory()
      .run(put('k/a', '1'))
      .run(put('k/b', '2'), { observed: 'unknown' })
      .run(put('k/b', '3'), { observed: 'failed', isLost: true })
      .run(get('k/b'))
      .run(steps({ type: 'delete', key: 'k/', isPrefix: true }))
      .history()
    const removal = '[:w "k/" nil] [:w "k/a" nil] [:w "k/b" nil]'
    t.same(jepsenHistory(operations).split('\n'), [
      '{:index 0, :time 8000000, :type :invoke, :process 0, :f :txn, :value [[:r "k/a" nil] [:w "k/a" "1"]]}',
      '{:index 1, :time 12000000, :type :ok, :process 0, :f :txn, :value [[:r "k/a" nil] [:w "k/a" "1"]]}',
      '{:index 2, :time 18000000, :type :invoke, :process 0, :f :txn, :value [[:w "k/b" "2"]]}',
      '{:index 3, :time 22000000, :type :info, :process 0, :f :txn, :value [[:w "k/b" "2"]]}',
      '{:index 4, :time 38000000, :type :invoke, :process 1, :f :txn, :value [[:r "k/b" nil]]}',
      '{:index 5, :time 42000000, :type :ok, :process 1, :f :txn, :value [[:r "k/b" "2"]]}',
      `{:index 6, :time 48000000, :type :invoke, :process 1, :f :txn, :value [[:r "k/" nil] [:r "k/a" nil] [:r "k/b" nil] ${removal}]}`,
      `{:index 7, :time 52000000, :type :ok, :process 1, :f :txn, :value [[:r "k/" nil] [:r "k/a" "1"] [:r "k/b" "2"] ${removal}]}`,
      '',
    ])
  },
)

/** Asks the user to confirm a step that cannot be undone. */

import { createContext, type ReactNode, useCallback, useContext, useRef, useState } from "react";

import { closeModal, Sheet } from "./controls.js";

export interface Question {
  readonly title: string;
  readonly text: string;
  /** The label of the button that confirms. */
  readonly action: string;
}

/** Resolves to whether the user has confirmed. */
export type Ask = (question: Question) => Promise<boolean>;

interface OpenQuestion extends Question {
  readonly id: number;
  resolve(isConfirmed: boolean): void;
}

const AskContext = createContext<Ask>(() => Promise.reject(new Error("useAsk needs a QuestionProvider")));

export function useAsk(): Ask {
  return useContext(AskContext);
}

/** Shows one question at a time, in the order in which they were asked. */
export function QuestionProvider({ children }: { children: ReactNode }) {
  const [queue, setQueue] = useState<readonly OpenQuestion[]>([]);
  const lastId = useRef(0);
  const ask = useCallback<Ask>((question) => new Promise((resolve) => {
    const id = ++lastId.current;
    setQueue((earlier) => [...earlier, { ...question, id, resolve }]);
  }), []);
  const [first] = queue;
  return (
    <AskContext value={ask}>
      {children}
      {first && <QuestionDialog key={first.id} question={first} onClose={() => setQueue((all) => all.slice(1))} />}
    </AskContext>
  );
}

function QuestionDialog({ question, onClose }: { question: OpenQuestion; onClose(): void }) {
  const isConfirmed = useRef(false);

  function onConfirm(event: { currentTarget: Element }): void {
    isConfirmed.current = true;
    closeModal(event);
  }

  function onClosed(): void {
    question.resolve(isConfirmed.current);
    onClose();
  }

  return (
    <Sheet title={question.title} className="narrow question" onClose={onClosed}>
      <p>{question.text}</p>
      <footer className="row">
        <button type="button" onClick={closeModal}>Cancel</button>
        <button type="button" className="primary danger" onClick={onConfirm}>{question.action}</button>
      </footer>
    </Sheet>
  );
}

/** Turns clicks, keys and long presses on a list's items into changes of its selection and focus. */

import { type DOMAttributes, type KeyboardEvent, type MouseEvent, useEffect, useRef } from "react";

import type { Selection } from "./selection.js";

/** A little shorter than the long press that opens a phone's own menu. */
const LONG_PRESS_MS = 450;

/**
 * Returns the event handlers for an item's link or button, which must have the attribute `data-path`.
 * A click that is not a selection calls `onOpen`, and follows a link.
 */
export function useItemGestures(selection: Selection): (path: string, onOpen?: () => void) => DOMAttributes<HTMLElement> {
  const press = useRef<{ timer?: number; isTouch?: boolean; hasSelected?: boolean }>({});
  const endPress = () => clearTimeout(press.current.timer);

  function onClick(event: MouseEvent, path: string, onOpen?: () => void): void {
    // Enter and screen readers click without a pointer, and always open.
    const isPointer = event.detail > 0;
    if (isPointer && press.current.hasSelected) {
      event.preventDefault();
    } else if (isPointer && event.shiftKey) {
      event.preventDefault();
      selection.extendTo(path);
    } else if (isPointer && (event.ctrlKey || event.metaKey || selection.paths.size > 0)) {
      event.preventDefault();
      selection.toggle(path);
    } else {
      onOpen?.();
    }
  }

  function onKeyDown(event: KeyboardEvent<HTMLElement>, path: string): void {
    if (event.altKey || event.metaKey) return;
    if (event.key === " ") {
      event.preventDefault();
      selection.toggle(path);
      return;
    }
    const next = neighbour(event.currentTarget, event.key);
    if (next?.dataset.path === undefined) return;
    event.preventDefault();
    next.focus();
    if (event.shiftKey) selection.extendTo(next.dataset.path, path);
  }

  return (path, onOpen) => ({
    onClick: (event) => onClick(event, path, onOpen),
    onKeyDown: (event) => onKeyDown(event, path),
    // Firefox clicks a button when Space is released.
    onKeyUp: (event) => event.key === " " && event.preventDefault(),
    onPointerDown({ pointerType }) {
      endPress();
      press.current = { isTouch: pointerType !== "mouse" };
      if (!press.current.isTouch) return;
      press.current.timer = window.setTimeout(() => {
        press.current.hasSelected = true;
        selection.toggle(path);
      }, LONG_PRESS_MS);
    },
    onPointerUp: endPress,
    onPointerLeave: endPress,
    // Scrolling cancels the pointer.
    onPointerCancel: endPress,
    onContextMenu: (event) => press.current.isTouch && event.preventDefault(),
  });
}

/** Ctrl-A, Escape and Delete, anywhere on the page except in a dialog or a text field. */
export function useShortcuts(selection: Selection, onDelete: () => void): void {
  useEffect(() => {
    function onKeyDown(event: globalThis.KeyboardEvent): void {
      const isTyping = event.target instanceof Element && event.target.matches('input:not([type="checkbox"]), textarea, select');
      if (isTyping || event.repeat || document.querySelector("dialog[open], .uppy-Root")) return;
      if (event.key === "a" && (event.ctrlKey || event.metaKey)) {
        event.preventDefault();
        selection.selectAll();
      } else if (event.key === "Escape") {
        selection.clear();
      } else if ((event.key === "Delete" || event.key === "Backspace") && selection.paths.size > 0) {
        onDelete();
      }
    }
    addEventListener("keydown", onKeyDown);
    return () => removeEventListener("keydown", onKeyDown);
  });
}

/** The item to which a key moves the focus. */
function neighbour(item: HTMLElement, key: string): HTMLElement | undefined {
  const items = [...item.closest(".items")?.querySelectorAll<HTMLElement>("[data-path]") ?? []];
  const index = items.indexOf(item);
  switch (key) {
    case "ArrowLeft":
      return items[index - 1];
    case "ArrowRight":
      return items[index + 1];
    case "ArrowUp":
      return nearestInNextRow(item, items.slice(0, index).reverse());
    case "ArrowDown":
      return nearestInNextRow(item, items.slice(index + 1));
    case "Home":
      return items[0];
    case "End":
      return items.at(-1);
    default:
      return undefined;
  }
}

/** `candidates` lead away from `item`. The number of columns depends on the window, so this measures them. */
function nearestInNextRow(item: HTMLElement, candidates: readonly HTMLElement[]): HTMLElement | undefined {
  const topOf = (element: HTMLElement) => element.getBoundingClientRect().top;
  const distanceOf = (element: HTMLElement) => Math.abs(element.getBoundingClientRect().left - item.getBoundingClientRect().left);
  const first = candidates.find((candidate) => topOf(candidate) !== topOf(item));
  if (first === undefined) return undefined;
  return candidates.filter((candidate) => topOf(candidate) === topOf(first)).sort((a, b) => distanceOf(a) - distanceOf(b))[0];
}

// button returns the attributes that make a part of a drawing a button, for the mouse and for the keyboard.
export const button = (act) => ({
  role: "button", tabindex: "0", onClick: act,
  onKeyDown(e) {
    if (e.key !== "Enter" && e.key !== " ") return;
    e.preventDefault();
    e.stopPropagation();
    act();
  },
});

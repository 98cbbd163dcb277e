//! Handles the keys of the live screen, and keeps the selection and the text being typed.

use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyEventKind, KeyModifiers};

/// A prefix can't be longer than a name.
const TYPED_MAX: usize = 256;

/// The selected list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Tab {
    /// Locks in order of name.
    #[default]
    Locks,
    /// The longest queues.
    Hot,
    /// Leases that end soon.
    Expiring,
    Events,
}

impl Tab {
    /// In the order of their keys, 1 to 4.
    pub(super) const ALL: [Self; 4] = [Self::Locks, Self::Hot, Self::Expiring, Self::Events];

    /// Its title.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Locks => "Locks",
            Self::Hot => "Hot",
            Self::Expiring => "Expiring",
            Self::Events => "Events",
        }
    }

    fn after(self, steps: usize) -> Self {
        let at = Self::ALL.iter().position(|tab| *tab == self).unwrap_or(0);
        Self::ALL.get((at + steps) % Self::ALL.len()).copied().unwrap_or_default()
    }
}

/// What to do after a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum KeyAction {
    /// Only draw the screen again.
    Draw,
    /// Show the locks with this prefix.
    Search(String),
    /// Show the details of this lock, or of none.
    Open(Option<String>),
    Quit,
    /// Stop the process, as Ctrl-Z asks.
    Stop,
}

/// The state of the screen.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Screen {
    /// The selected list.
    pub(super) tab: Tab,
    /// The selected row.
    pub(super) row: usize,
    /// The lock whose details are open.
    pub(super) opened: Option<String>,
    /// The prefix while it is being typed.
    pub(super) typed: Option<String>,
    /// Whether the help is shown.
    pub(super) has_help: bool,
}

impl Screen {
    /// Handles a key. `list` has the resources of the selected list, `page` is how many fit on the screen, and `prefix`
    /// is the current search.
    pub(super) fn press(&mut self, key: KeyEvent, list: &[String], page: usize, prefix: &str) -> KeyAction {
        if key.kind == KeyEventKind::Release {
            return KeyAction::Draw;
        }
        if key.modifiers.contains(KeyModifiers::CONTROL) {
            return match key.code {
                KeyCode::Char('c') => KeyAction::Quit,
                KeyCode::Char('z') => KeyAction::Stop,
                _ => KeyAction::Draw,
            };
        }
        if let Some(typed) = self.typed.take() {
            return self.type_on(typed, key.code, prefix);
        }
        if self.has_help {
            self.has_help = false;
            return if key.code == KeyCode::Char('q') { KeyAction::Quit } else { KeyAction::Draw };
        }
        self.command(key.code, list, page, prefix)
    }

    fn command(&mut self, code: KeyCode, list: &[String], page: usize, prefix: &str) -> KeyAction {
        let last = list.len().saturating_sub(1);
        match code {
            KeyCode::Char('q') => return KeyAction::Quit,
            KeyCode::Char('?' | 'h') | KeyCode::F(1) => self.has_help = true,
            KeyCode::Char('/') => {
                self.typed = Some(prefix.to_owned());
                return self.open(None);
            }
            KeyCode::Esc | KeyCode::Backspace | KeyCode::Left if self.opened.is_some() => {
                return self.open(None);
            }
            KeyCode::Esc if !prefix.is_empty() => return self.search(String::new()),
            KeyCode::Enter | KeyCode::Right if self.opened.is_none() => {
                if let Some(resource) = list.get(self.row.min(last)) {
                    return self.open(Some(resource.clone()));
                }
            }
            KeyCode::Up | KeyCode::Char('k') => self.row = self.row.min(last).saturating_sub(1),
            KeyCode::Down | KeyCode::Char('j') => self.row = (self.row + 1).min(last),
            KeyCode::PageUp => self.row = self.row.min(last).saturating_sub(page),
            KeyCode::PageDown => self.row = (self.row + page).min(last),
            KeyCode::Home | KeyCode::Char('g') => self.row = 0,
            KeyCode::End | KeyCode::Char('G') => self.row = last,
            KeyCode::Tab => return self.turn_to(self.tab.after(1)),
            KeyCode::BackTab => return self.turn_to(self.tab.after(Tab::ALL.len() - 1)),
            KeyCode::Char(digit @ '1'..='4') => {
                let at = digit.to_digit(10).and_then(|digit| usize::try_from(digit).ok()).unwrap_or(1);
                return self.turn_to(Tab::ALL.get(at - 1).copied().unwrap_or_default());
            }
            _ => {}
        }
        KeyAction::Draw
    }

    fn type_on(&mut self, mut typed: String, code: KeyCode, prefix: &str) -> KeyAction {
        match code {
            KeyCode::Enter if typed == prefix => return KeyAction::Draw,
            KeyCode::Enter => return self.search(typed),
            KeyCode::Esc => return KeyAction::Draw,
            KeyCode::Backspace => drop(typed.pop()),
            KeyCode::Char(character) if typed.len() + character.len_utf8() <= TYPED_MAX => {
                typed.push(character);
            }
            _ => {}
        }
        self.typed = Some(typed);
        KeyAction::Draw
    }

    fn search(&mut self, prefix: String) -> KeyAction {
        (self.tab, self.row) = (Tab::Locks, 0);
        KeyAction::Search(prefix)
    }

    fn turn_to(&mut self, tab: Tab) -> KeyAction {
        (self.tab, self.row) = (tab, 0);
        self.open(None)
    }

    fn open(&mut self, resource: Option<String>) -> KeyAction {
        if self.opened == resource {
            return KeyAction::Draw;
        }
        self.opened.clone_from(&resource);
        KeyAction::Open(resource)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn press(screen: &mut Screen, code: KeyCode) -> KeyAction {
        let list = ["a", "b", "c"].map(str::to_owned);
        screen.press(KeyEvent::new(code, KeyModifiers::NONE), &list, 2, "or")
    }

    #[test]
    fn arrows_stay_within_the_list_and_enter_opens_the_row() {
        let mut screen = Screen::default();
        press(&mut screen, KeyCode::Up);
        assert_eq!(screen.row, 0);
        for _ in 0..9 {
            press(&mut screen, KeyCode::Down);
        }
        assert_eq!(screen.row, 2);
        assert_eq!(press(&mut screen, KeyCode::Enter), KeyAction::Open(Some("c".to_owned())));
        assert_eq!(press(&mut screen, KeyCode::Esc), KeyAction::Open(None));
        screen.row = 99;
        assert_eq!(
            press(&mut screen, KeyCode::Enter),
            KeyAction::Open(Some("c".to_owned())),
            "the list got shorter"
        );
    }

    #[test]
    fn what_is_typed_after_a_slash_is_no_command() {
        let mut screen = Screen::default();
        press(&mut screen, KeyCode::Char('/'));
        assert_eq!(screen.typed.as_deref(), Some("or"), "it goes on from the search before");
        for key in ['q', '?', '1'] {
            assert_eq!(press(&mut screen, KeyCode::Char(key)), KeyAction::Draw);
        }
        press(&mut screen, KeyCode::Backspace);
        assert_eq!(press(&mut screen, KeyCode::Enter), KeyAction::Search("orq?".to_owned()));
        press(&mut screen, KeyCode::Char('/'));
        assert_eq!((press(&mut screen, KeyCode::Esc), screen.typed.as_deref()), (KeyAction::Draw, None));
    }

    #[test]
    fn control_c_and_q_end_it_wherever_one_is() {
        for begin in ['/', '?'] {
            let mut screen = Screen::default();
            press(&mut screen, KeyCode::Char(begin));
            let end = KeyEvent::new(KeyCode::Char('c'), KeyModifiers::CONTROL);
            assert_eq!(screen.press(end, &[], 2, ""), KeyAction::Quit);
        }
        assert_eq!(press(&mut Screen::default(), KeyCode::Char('q')), KeyAction::Quit);
    }

    #[test]
    fn lists_are_turned_by_tab_and_by_number() {
        let mut screen = Screen { row: 2, ..Screen::default() };
        press(&mut screen, KeyCode::Tab);
        assert_eq!((screen.tab, screen.row), (Tab::Hot, 0));
        press(&mut screen, KeyCode::BackTab);
        press(&mut screen, KeyCode::BackTab);
        assert_eq!(screen.tab, Tab::Events);
        press(&mut screen, KeyCode::Char('3'));
        assert_eq!(screen.tab, Tab::Expiring);
    }
}
